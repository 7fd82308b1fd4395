# Two images, cross-compiled for any platform. See docs/reference/build.md.
#
#   docker build --target registry -t rollcall .            only the binary: a node, or lbsync for mounted files
#   docker build --target balancer -t rollcall-balancer .   HAProxy and the binary, for the chart's load balancer
#
# The base images are arguments, for mirrors and for pinned digests.
ARG GO_IMAGE=golang:1.27-trixie
ARG HAPROXY_IMAGE=haproxy:3.2-trixie

# Go runs on the build platform and compiles for the target platform. Docker's classic builder sets no BUILDPLATFORM.
FROM --platform=${BUILDPLATFORM:-linux} ${GO_IMAGE} AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETOS=linux
ARG TARGETARCH
ARG TARGETVARIANT
ARG VERSION=devel
RUN CGO_ENABLED=0 GOOS=${TARGETOS} GOARCH=${TARGETARCH} GOARM=${TARGETVARIANT#v} \
    go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=${VERSION}" -o /out/registry ./cmd/registry \
    && mkdir -p /out/data

FROM ${HAPROXY_IMAGE} AS balancer
ARG VERSION=devel
ARG REVISION=unknown
LABEL org.opencontainers.image.title="rollcall-balancer" \
      org.opencontainers.image.description="HAProxy, and lbsync that keeps it in step with Rollcall" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
# lbsync redirects to HTTPS only if it trusts the CA of an ordered certificate.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/registry /usr/local/bin/registry
USER 65532:65532
# At this signal HAProxy finishes its requests, and lbsync exits. SIGTERM would make HAProxy drop its connections.
STOPSIGNAL SIGUSR1
ENTRYPOINT []
CMD ["registry", "lbsync", "--help"]

FROM scratch AS registry
ARG VERSION=devel
ARG REVISION=unknown
LABEL org.opencontainers.image.title="rollcall" \
      org.opencontainers.image.description="A service registry for load balancers" \
      org.opencontainers.image.documentation="docs/reference/build.md" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/registry /registry
COPY --from=build --chown=65532:65532 /out/data /data
USER 65532:65532
EXPOSE 4001/tcp 7946/tcp 7946/udp
HEALTHCHECK --interval=10s --timeout=3s --start-period=15s --retries=3 CMD ["/registry", "healthcheck"]
ENTRYPOINT ["/registry"]
CMD ["serve", "--listen=0.0.0.0:4001", "--data-dir=/data"]
