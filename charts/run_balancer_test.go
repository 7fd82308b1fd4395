package charts_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"rollcall/internal/model/https"
	"rollcall/internal/model/pki"
)

const shopName = "shop.example.com"

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startHeaderHost returns the address of a host that answers with what it learns about the visitor.
func startHeaderHost(t *testing.T) string {
	t.Helper()
	host := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Values("X-Forwarded-For"), r.Header.Get("X-Forwarded-Proto"))
	}))
	t.Cleanup(host.Close)
	return host.Listener.Addr().String()
}

// visit returns the answer to a request that claims to be forwarded.
func visit(t *testing.T, url string, roots *x509.CertPool, forwardedFor ...string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	noError(t, err)
	req.Header["X-Forwarded-For"] = forwardedFor
	if roots != nil {
		req.Host = shopName
	}
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: shopName}}
	resp, err := transport.RoundTrip(req)
	noError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	noError(t, err)
	return string(body)
}

func TestBalancerPassesOnTheVisitorsAddress(t *testing.T) {
	t.Parallel()
	url := startOneNode(t, "balancer")
	setKeys(t, url, "/frontends/one", startHeaderHost(t))
	const claim = "192.0.2.1, 192.0.2.2"
	for proxies, want := range map[string]string{"null": claim, "[10.0.0.0/8, 127.0.0.0/8]": claim, "[10.0.0.0/8]": "127.0.0.1"} {
		pod := newBalancerPod(t, renderWith(t, "balancer", "balancer: {trustedProxies: "+proxies+"}"), nodeService, url)
		pod.start(t)
		pod.await(t, "any.test/", "[127.0.0.1]")
		if got := visit(t, "http://127.0.0.1:"+pod.ports[0], nil, claim); got != "["+want+"]" {
			t.Errorf("with the proxies %s, the host sees %s", proxies, got)
		}
	}
}

func TestBalancerTakesTheRealIP(t *testing.T) {
	t.Parallel()
	url := startOneNode(t, "balancer")
	setKeys(t, url, "/frontends/one", startHeaderHost(t))
	const request = "GET / HTTP/1.0\r\nX-Forwarded-For: 192.0.2.1, 192.0.2.2\r\n\r\n"
	for value, c := range map[string]struct{ header, fromProxy string }{
		"X-Forwarded-For=10.0.0.0/8,127.0.0.8": {"", "[192.0.2.2]"},
		"proxy-protocol=10.0.0.0/8,127.0.0.8":  {"PROXY TCP4 192.0.2.3 10.0.0.1 4000 80\r\n", "[192.0.2.3]"},
	} {
		pod := newBalancerPod(t, renderWith(t, "balancer", "balancer: {realIP: '"+value+"'}"), nodeService, url)
		pod.start(t)
		pod.await(t, "any.test/", "[127.0.0.1]")
		if got := visit(t, "http://127.0.0.1:"+pod.ports[0], nil, "192.0.2.1"); got != "[127.0.0.1]" {
			t.Errorf("with %s, a stranger is seen as %s", value, got)
		}
		proxy := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 8)}}
		conn, err := proxy.DialContext(t.Context(), "tcp", "127.0.0.1:"+pod.ports[0])
		noError(t, err)
		_, err = io.WriteString(conn, c.header+request)
		noError(t, err)
		got, err := io.ReadAll(conn)
		conn.Close()
		if !strings.HasSuffix(string(got), c.fromProxy) {
			t.Errorf("with %s, the proxy gets %q, %v", value, got, err)
		}
	}
}

// A balancerSite is a node of the set "secure". Its directory has the files of all volumes.
type balancerSite struct {
	all      []object
	dir, url string
}

const balancerPodName = release + "-rollcall-balancer-1"

func startBalancerSite(t *testing.T) balancerSite {
	t.Helper()
	ports := freePorts(t, 2)
	s := balancerSite{dir: t.TempDir(), url: "https://127.0.0.1:" + ports[0]}
	const values = "{access: {issuer: 'https://issuer.test', keys: %q}, balancer: {lbsync: {extraConfig: {name: %s}}}}"
	s.all = renderWith(t, "secure", fmt.Sprintf(values, s.writeToken(t), balancerPodName))
	secret, err := runRegistry(t, "init", "--print-secret=rollcall")
	noError(t, err)
	for name, text := range at[map[string]any](objects(t, secret)[0], "data") {
		content, err := base64.StdEncoding.DecodeString(text.(string))
		noError(t, err)
		write(t, s.dir+"/"+name, content)
	}
	for name, text := range at[map[string]any](find(t, s.all, "ConfigMap", release+"-rollcall-access"), "data") {
		writeFile(t, s.dir+"/"+name, strings.ReplaceAll(text.(string), "/access/", s.dir+"/"))
	}
	noError(t, os.MkdirAll(s.dir+"/data/tls", 0o700))
	here := []string{"=/cluster/", "=" + s.dir + "/", "=/access/", "=" + s.dir + "/", "=/data", "=" + s.dir + "/data"}
	for _, arg := range nodeArgs(s.all) {
		flag, _, _ := strings.Cut(arg, "=")
		if slices.Contains([]string{"--advertise", "--shared-url"}, flag) {
			here = append(here, arg, flag+"="+s.url)
		}
	}
	startNode(t, s.all, "node-0", ports[0], ports[1], "", here...)
	eventually(t, "the node is ready", func() error {
		_, err := runRegistry(t, s.asAdmin("ls", "/")...)
		return err
	})
	return s
}

// writeToken writes the service account token of the pod, and returns the issuer's keys.
func (s balancerSite) writeToken(t *testing.T) []byte {
	t.Helper()
	key := jose.JSONWebKey{Key: newKey(t), KeyID: "one", Algorithm: "ES256"}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	noError(t, err)
	token, err := jwt.Signed(signer).Claims(map[string]any{
		"iss": "https://issuer.test", "aud": "rollcall", "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
		"kubernetes.io": object{
			"namespace": namespace, "serviceaccount": object{"name": release + "-rollcall"}, "pod": object{"name": balancerPodName},
		},
	}).Serialize()
	noError(t, err)
	writeFile(t, s.dir+"/token", token)
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key.Public()}})
	noError(t, err)
	return keys
}

func (s balancerSite) asAdmin(args ...string) []string {
	own := s.dir + "/data/tls/"
	return append(args, "--endpoints="+s.url, "--cacert="+s.dir+"/ca.pem", "--cert="+own+"cert.pem", "--key="+own+"key.pem")
}

func (s balancerSite) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := runRegistry(t, s.asAdmin(args...)...)
	if err != nil {
		t.Fatalf("%q: %v: %s", args, err, out)
	}
	return out
}

// upload sets a new certificate for the shop, and returns its CA.
func (s balancerSite) upload(t *testing.T) *x509.CertPool {
	t.Helper()
	keyPEM, err := pki.NewKey()
	noError(t, err)
	key, err := pki.ParseKey(keyPEM)
	noError(t, err)
	ca, err := pki.NewCA(newKey(t), time.Now())
	noError(t, err)
	cert, err := ca.Issue(pki.Identity{Role: pki.Node, Name: "shop"}, key.Public(), []string{shopName}, time.Now(), 2000*time.Hour)
	noError(t, err)
	write(t, s.dir+"/shop.pem", pki.EncodeCerts(cert, ca.Cert))
	write(t, s.dir+"/shop.key", keyPEM)
	s.run(t, "https", "set", s.dir+"/shop.pem", s.dir+"/shop.key", "--wait=50s")
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	return roots
}

func (p balancerPod) startAndAwaitReady(t *testing.T) []*os.Process {
	t.Helper()
	containers := p.start(t)
	path := at[string](list(p.spec, "containers")[1], "readinessProbe", "httpGet", "path")
	eventually(t, "the pod is ready", func() error { return fetch("http://127.0.0.1:"+p.ports[3]+path, "ok") })
	return containers
}

// One pod has a service account token. The other joins later, and has everything as soon as it is ready, in spite of a broken certificate.
func TestSecureBalancersRun(t *testing.T) {
	t.Parallel()
	s := startBalancerSite(t)
	s.run(t, "set", "/services/shop/one", startHeaderHost(t))
	inside := newBalancerPod(t, s.all, tlsService, s.url, "/tls/ca.crt", s.dir+"/ca.pem", "/token/token", s.dir+"/token")
	inside.startAndAwaitReady(t)
	s.run(t, "route", "set", shopName, "shop", "--wait=50s")
	roots := s.upload(t)

	s.run(t, "set", https.UploadedDir+"/broken.example.com", "no certificate")
	s.run(t, "set", "/_routes/broken.example.com", "shop")
	created := s.run(t, "token", "create", "--role=balancer")
	writeFile(t, s.dir+"/join", regexp.MustCompile(`\S{50,}`).FindString(created))
	joined := newBalancerPod(t, objects(t, mustRender(t, "join")), "10.0.0.1,10.0.0.2", s.url, "/join/token", s.dir+"/join")
	joined.startAndAwaitReady(t)
	for _, pod := range []balancerPod{joined, inside} {
		if got := visit(t, "https://127.0.0.1:"+pod.ports[2], roots, "192.0.2.1"); got != "[127.0.0.1]https" {
			t.Errorf("the host sees %s", got)
		}
		noError(t, fetch("http://127.0.0.1:"+pod.ports[3]+"/metrics", "rollcall_lbsync"))
		if fetch("http://127.0.0.1:"+pod.ports[3]+"/status", "") == nil {
			t.Error("a stranger can read the hosts")
		}
	}
	s.run(t, "service", "set", "shop", "--retry-on=connect", "--idle-timeout=2h", "--outlier-detection=false", "--wait=50s")
}
