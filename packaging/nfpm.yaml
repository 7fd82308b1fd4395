# The Debian and the RPM package; .ci/release fills in the variables.
name: rollcall
arch: "${ARCH}"
platform: linux
version: "${VERSION}"
section: net
priority: optional
maintainer: The Rollcall developers <rollcall@localhost>
license: "${LICENSE}"
homepage: "${HOMEPAGE}"
description: |
  service registry and service discovery for load balancers
  Hosts register and send heartbeats, and HAProxy and nginx are updated to match.
  "registry serve" runs a node, and "registry lbsync" configures a load balancer.
mtime: ${SOURCE_DATE}
depends: [passwd]
recommends: [openssl, ca-certificates] # for HTTPS
overrides:
  rpm:
    depends: [shadow-utils]
contents:
  # RPM removes only directories that are named.
  - {dst: /etc/rollcall, type: dir, file_info: {mode: 0755}}
  - {dst: /etc/rollcall/register.d, type: dir, file_info: {mode: 0755}}
  - {src: "${DIST}/doc", dst: /usr/share/doc/rollcall, type: tree}
  - {src: "${DIST}/${ARCH}/registry", dst: /usr/bin/registry, file_info: {mode: 0755}}
  - {src: ${DIST}/${ARCH}/rollcall-registry.service, dst: /usr/lib/systemd/system/rollcall-registry.service, file_info: {mode: 0644}}
  - {src: ${DIST}/${ARCH}/rollcall-lbsync.service, dst: /usr/lib/systemd/system/rollcall-lbsync.service, file_info: {mode: 0644}}
  - {src: ${DIST}/${ARCH}/rollcall-host.service, dst: /usr/lib/systemd/system/rollcall-host.service, file_info: {mode: 0644}}
  - {src: ${DIST}/${ARCH}/rollcall-host-shutdown.service, dst: /usr/lib/systemd/system/rollcall-host-shutdown.service, file_info: {mode: 0644}}
  - {src: "${DIST}/${ARCH}/rollcall-https", dst: /usr/bin/rollcall-https, file_info: {mode: 0755}}
  - {src: "${DIST}/${ARCH}/rollcall-https-*", dst: /usr/lib/systemd/system/, file_info: {mode: 0644}}
  - {src: ${DIST}/${ARCH}/rollcall.sysusers, dst: /usr/lib/sysusers.d/rollcall.conf, file_info: {mode: 0644}}
  - {src: "${DIST}/${ARCH}/registry.yaml", dst: /etc/rollcall/registry.yaml, type: "config|noreplace", file_info: {mode: 0644}, packager: rpm}
  - {src: "${DIST}/${ARCH}/registry.yaml", dst: /usr/share/rollcall/registry.yaml, file_info: {mode: 0644}, packager: deb} # for postinst
  - {src: "${DIST}/man/man1/*.1.gz", dst: /usr/share/man/man1/, file_info: {mode: 0644}}
  - {src: "${DIST}/man/completions/registry.bash", dst: /usr/share/bash-completion/completions/registry, file_info: {mode: 0644}}
  - {src: "${DIST}/man/completions/_registry", dst: "/usr/share/zsh/vendor-completions/_registry", file_info: {mode: 0644}, packager: deb}
  - {src: "${DIST}/man/completions/_registry", dst: "/usr/share/zsh/site-functions/_registry", file_info: {mode: 0644}, packager: rpm}
  - {src: "${DIST}/man/completions/registry.fish", dst: /usr/share/fish/vendor_completions.d/registry.fish, file_info: {mode: 0644}}
  # The program's second name. Without a mode, nfpm would take that of the source directory "registry".
  - {src: registry, dst: /usr/bin/rollcall, type: symlink, file_info: {mode: 0777}}
  - {src: registry.1.gz, dst: /usr/share/man/man1/rollcall.1.gz, type: symlink, file_info: {mode: 0777}}
  - {src: "${DIST}/man/completions/rollcall.bash", dst: /usr/share/bash-completion/completions/rollcall, file_info: {mode: 0644}}
  - {src: "${DIST}/man/completions/_rollcall", dst: "/usr/share/zsh/vendor-completions/_rollcall", file_info: {mode: 0644}, packager: deb}
  - {src: "${DIST}/man/completions/_rollcall", dst: "/usr/share/zsh/site-functions/_rollcall", file_info: {mode: 0644}, packager: rpm}
  - {src: "${DIST}/man/completions/rollcall.fish", dst: /usr/share/fish/vendor_completions.d/rollcall.fish, file_info: {mode: 0644}}
scripts:
  postinstall: packaging/postinst
  preremove: packaging/prerm
  postremove: packaging/postrm
