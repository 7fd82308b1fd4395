package enroll

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/model/pki"
	"rollcall/registry/client"
)

const (
	// requestTimeout bounds one request to one node.
	requestTimeout = 5 * time.Second
	// connectTimeout bounds the connection to one of several nodes, and then the TLS handshake.
	connectTimeout = 1500 * time.Millisecond
	// maxSkew is how far the clock of a machine that joins may be from a node's.
	maxSkew = 5 * time.Minute
)

// ErrUnreachable means that no node has answered. A join may have been done all the same, and can be repeated.
var ErrUnreachable = errors.New("no node answered")

// IsTemporary reports whether a join that has failed can succeed later by itself: when a node is back, the name is free, or NTP has set the clock.
func IsTemporary(err error) bool {
	if refusal, ok := errors.AsType[*RefusedError](err); ok {
		return refusal.Code == CodeNameTaken
	}
	if errors.As(err, new(noJoinsError)) {
		return false
	}
	return errors.Is(err, errSkew) || errors.Is(err, ErrUnreachable) && !errors.Is(err, errProxyRefused)
}

var errSkew = errors.New("clock skew")

// Try asks the nodes in turn whether they would admit a machine. It changes nothing, and fails if this machine's clock is wrong.
func (r Request) Try(ctx context.Context, endpoints []string) (*Answer, error) {
	answer, err := r.send(ctx, endpoints, true)
	if err != nil {
		return nil, err
	}
	if skew := time.Since(answer.Time); skew.Abs() > maxSkew {
		return nil, fmt.Errorf("%w: it is %s on this machine and, on node %s, %s; set the clock, for example with NTP",
			errSkew, stamp(time.Now()), answer.Nodes[0].Name, stamp(answer.Time))
	}
	return answer, nil
}

// Join asks the nodes in turn to admit a machine. The token goes only to a node with a certificate from the CA that it pins.
func (r Request) Join(ctx context.Context, endpoints []string) (*Answer, error) {
	return r.send(ctx, endpoints, false)
}

func (r Request) send(ctx context.Context, endpoints []string, dryRun bool) (*Answer, error) {
	key, err := pki.ParseKey(r.Key)
	if err != nil {
		return nil, err
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, err
	}
	req := joinRequest{
		Token: r.Token.Text(), CSR: csr, Name: r.Name, Service: r.Service, AllServices: r.Service == "", Others: r.Others, Addresses: r.Addresses, DryRun: dryRun,
		RealIP: r.RealIP,
	}
	for _, ip := range r.Declared {
		req.Declared = append(req.Declared, ip.String())
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, VerifyConnection: func(state tls.ConnectionState) error {
		return verifyPinned(state.PeerCertificates, r.Token.Pin)
	}}
	return post(ctx, conf, endpoints, JoinPath, req)
}

// ErrWrongCA means that a server is not a node of the cluster that a token is for.
var ErrWrongCA = errors.New("its certificate is not from the CA that the token pins: the token is for another cluster, or the address is wrong")

// verifyPinned accepts any node of the pinned CA, under any address. It ignores this machine's clock, so that a wrong one gets a clear error.
func verifyPinned(chain []*x509.Certificate, pin string) error {
	id, isJoined := pki.IdentityOf(chain[0])
	if !isJoined {
		return errForeignTLS
	}
	i := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return pki.Fingerprint(c.RawSubjectPublicKeyInfo) == pin })
	if i < 1 || chain[0].CheckSignatureFrom(chain[i]) != nil {
		return ErrWrongCA
	}
	if id.Role != pki.Node {
		return ErrWrongCA
	}
	return nil
}

// CheckIn tells a node that this machine is online. It saves a renewed certificate and the nodes' URLs.
func CheckIn(ctx context.Context, files client.TLSFiles, endpoints []string) (*Answer, error) {
	answer, err := checkInRequest{Addresses: OwnAddresses(), Version: noVersion}.send(ctx, files, endpoints)
	if err != nil {
		return nil, err
	}
	return answer, answer.save(files.Cert)
}

// save writes what a check-in has brought. cert is the path of the machine's certificate.
func (a *Answer) save(cert string) error {
	if a.Certificate != "" {
		if err := saveRenewed(cert, []byte(a.Certificate)); err != nil {
			return err
		}
	}
	a.Prefer(NetworkOf(cert))
	return SaveEndpoints(cert, a.Endpoints())
}

func (r checkInRequest) send(ctx context.Context, files client.TLSFiles, endpoints []string) (*Answer, error) {
	conf, err := files.Config()
	if err != nil {
		return nil, err
	}
	return post(ctx, conf, endpoints, CheckInPath, r)
}

// post asks the nodes in turn, each on a new connection.
func post(ctx context.Context, conf *tls.Config, endpoints []string, path string, request any) (*Answer, error) {
	body, _ := json.Marshal(request) // Strings and truth values always have a JSON form.
	return firstAnswer(ctx, endpoints, func(endpoint string, connect time.Duration) (*Answer, error) {
		return postOne(ctx, newHTTPClient(conf, connect), endpoint, path, body)
	})
}

// firstAnswer asks the nodes in turn. They may differ in what they know, so a refusal is the result only if no node accepts.
func firstAnswer(ctx context.Context, endpoints []string, ask func(url string, connect time.Duration) (*Answer, error)) (*Answer, error) {
	var refusal error
	var failures []error
	for i, queue := 0, slices.Clone(endpoints); i < len(queue); i++ {
		endpoint, limit := queue[i], requestTimeout
		if len(endpoints) > 1 && i < len(endpoints) {
			limit = connectTimeout
		}
		answer, err := ask(endpoint, limit)
		refused, isRefusal := errors.AsType[*RefusedError](err)
		netErr, isNet := errors.AsType[net.Error](err)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil:
			return answer, nil
		case isNet && netErr.Timeout() && limit == connectTimeout: // If it is only slow, it gets its time after the others.
			queue = append(queue, endpoint)
		case isRefusal && (refused.Code == CodeRevoked || refused.Code == CodeNeedsNewKey || refused.Code == CodeNameTaken || refused.Code == CodeUsed):
			return nil, err // A node that would accept is behind.
		case isRefusal:
			refusal = cmp.Or(refusal, err)
		case errors.Is(err, ErrWrongCA):
			refusal = cmp.Or(refusal, fmt.Errorf("refusing to join %s: %w", endpoint, err))
		default:
			failures = append(failures, fmt.Errorf("%s: %w", endpoint, err))
		}
	}
	return nil, cmp.Or(refusal, unreachable(failures))
}

func newHTTPClient(conf *tls.Config, connect time.Duration) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, OnProxyConnectResponse: checkProxy, TLSClientConfig: conf, DisableKeepAlives: true,
			DialContext: (&net.Dialer{Timeout: connect, Control: ownaddr.PreferStable}).DialContext, TLSHandshakeTimeout: connect,
		},
		Timeout:       requestTimeout,
		CheckRedirect: keepRedirect,
	}
}

func keepRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

var errProxyRefused = errors.New("the proxy refuses the connection")

func checkProxy(_ context.Context, _ *url.URL, _ *http.Request, resp *http.Response) error {
	if resp.StatusCode == http.StatusForbidden || resp.StatusCode == http.StatusProxyAuthRequired {
		return fmt.Errorf("%w: %s", errProxyRefused, resp.Status)
	}
	return nil
}

func postOne(ctx context.Context, c *http.Client, endpoint, path string, body []byte) (*Answer, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimRight(endpoint, "/")+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if req.URL.Scheme != "https" {
		return nil, errors.New("the URL must begin with https://")
	}
	resp, err := c.Do(req)
	if err != nil {
		err = cmp.Or(errors.Unwrap(err), err) // without the URL
		if proxy, _ := http.ProxyFromEnvironment(req); proxy != nil {
			err = fmt.Errorf("%w (through the proxy %s; to bypass it, add %s to NO_PROXY)", err, proxy.Host, req.URL.Hostname())
		}
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxMessage))
	if err != nil {
		return nil, err
	}
	var answer Answer
	var refusal RefusedError
	switch {
	case resp.StatusCode == http.StatusOK && json.Unmarshal(text, &answer) == nil && len(answer.Nodes) > 0:
		answer.endpoint = endpoint
		answer.Network = Network{cmp.Or(ipOf(endpoint), answer.From)}
		return &answer, nil
	case resp.StatusCode == http.StatusForbidden && json.Unmarshal(text, &refusal) == nil && refusal.Code != "":
		return nil, &refusal
	case resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusNotFound:
		return nil, fmt.Errorf("%s: %w", resp.Status, errNoCAKey)
	}
	return nil, fmt.Errorf("%s: %.300s", resp.Status, bytes.TrimSpace(text))
}
