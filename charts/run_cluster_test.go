package charts_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
)

// A chartCluster runs the nodes of the value set "secure", with one directory for their Secret, their ConfigMap and their token.
type chartCluster struct {
	all    []object
	dir    string
	signer jose.Signer // of service account tokens
}

func newChartCluster(t *testing.T, values string) *chartCluster {
	t.Helper()
	key := newKey(t)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public()}}})
	if err != nil {
		t.Fatal(err)
	}
	c := &chartCluster{all: renderWith(t, "secure", values), dir: t.TempDir(), signer: signer}
	secret, err := runRegistry(t, "init", "--print-secret", "rollcall")
	if err != nil {
		t.Fatal(err, secret)
	}
	for name, value := range at[map[string]any](find(t, objects(t, secret), "Secret", "rollcall"), "data") {
		content, err := base64.StdEncoding.DecodeString(fmt.Sprint(value))
		if err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(c.dir, name), content)
	}
	local := strings.NewReplacer("https://kubernetes.default.svc/openid/v1", c.dir, "/var/run/secrets/kubernetes.io/serviceaccount", c.dir)
	writeFile(t, c.dir+"/access.yaml", local.Replace(at[string](find(t, c.all, "ConfigMap", "rc-rollcall-access"), "data", "access.yaml")))
	write(t, c.dir+"/jwks", keys)
	write(t, c.dir+"/token", readFile(t, c.tokenFile(t, namespace, "rc-rollcall", "rc-rollcall-0")))
	return c
}

// tokenFile returns a pod's token. No value of the chart names its issuer.
func (c *chartCluster) tokenFile(t *testing.T, namespace, account, pod string) string {
	t.Helper()
	standard := jwt.Claims{Issuer: "rke", Audience: jwt.Audience{"rollcall"}, Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}
	who := fmt.Sprintf(`{"namespace": %q, "serviceaccount": {"name": %q}, "pod": {"name": %q}}`, namespace, account, pod)
	token, err := jwt.Signed(c.signer).Claims(standard).Claims(map[string]any{"kubernetes.io": json.RawMessage(who)}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "token")
	writeFile(t, path, token)
	return path
}

// A chartNode is a node's pod.
type chartNode struct {
	url, gossip string
	// stranger and admin are the flags of commands without a credential, and of those in the pod.
	stranger, admin []string
}

// start runs a pod with an empty volume until the test ends.
func (c *chartCluster) start(t *testing.T, name, join string) chartNode {
	t.Helper()
	ports := freePorts(t, 2)
	data := t.TempDir()
	startNode(t, c.all, name, ports[0], ports[1], join, "=/cluster/", "="+c.dir+"/", "=/access/", "="+c.dir+"/", "=/data", "="+data,
		"$(POD_NAME).rc-rollcall-headless.ns.svc", "127.0.0.1")
	n := chartNode{url: "https://localhost:" + ports[0], gossip: "127.0.0.1:" + ports[1]}
	n.stranger = []string{"--endpoints=" + n.url, "--cacert=" + c.dir + "/ca.pem"}
	n.admin = append([]string{"--cert=" + data + "/tls/cert.pem", "--key=" + data + "/tls/key.pem"}, n.stranger...)
	n.await(t, name+" .*online", "machines")
	n.await(t, machineID(t, data+"/tls/cert.pem"), "machines", "--json") // The line above may have been its predecessor's.
	return n
}

func machineID(t *testing.T, certFile string) string {
	t.Helper()
	cert, err := enroll.ReadCert(certFile)
	if err != nil {
		t.Fatal(err)
	}
	id, _ := pki.IdentityOf(cert)
	return id.ID
}

// await repeats a command in the pod until it succeeds with exactly one match.
func (n chartNode) await(t *testing.T, pattern string, args ...string) {
	t.Helper()
	eventually(t, fmt.Sprint(args), func() error {
		out, err := runRegistry(t, append(args, n.admin...)...)
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		if got := len(regexp.MustCompile(pattern).FindAllString(out, -1)); got != 1 {
			return fmt.Errorf("%d matches of %q, want one in:\n%s", got, pattern, out)
		}
		return nil
	})
}

// A node needs only the Secret. It leaves no trace of its predecessor, and is not missed after a scale-down.
func TestNodesStartFromSecret(t *testing.T) { //nolint:tparallel // The pods follow each other.
	t.Parallel()
	c := newChartCluster(t, "{}")
	first := c.start(t, "node-0", "")
	first.await(t, "^web", "get", "/_access/service")
	first.await(t, "swordfish", "set", "/creds/db", "swordfish")
	for _, volume := range []string{"new volume", "lost volume"} {
		t.Run(volume, func(t *testing.T) {
			second := c.start(t, "node-1", first.gossip)
			second.await(t, "swordfish", "get", "/creds/db")
			second.await(t, "node-1", "machines")
		})
	}
	first.await(t, `^Status: +ok.*\nNodes: +1 ready \(node-0\)\n`, "status")
}

func TestPodsNeedCredentials(t *testing.T) {
	t.Parallel()
	c := newChartCluster(t, "{}")
	node := c.start(t, "node-0", "")
	own := "--token-file=" + c.tokenFile(t, namespace, "rc-rollcall", "rc-rollcall-test")
	foreign := "--token-file=" + c.tokenFile(t, "other", "rc-rollcall", "rc-rollcall-test")
	for command, isAllowed := range map[string]bool{
		"ls /":                                 false,
		"set /services/web/x 10.0.0.1":         false,
		"ls / " + foreign:                      false,
		"ls / " + own:                          true,
		"set /_helm-test/host 10.0.0.1 " + own: true,
		"set /services/web/x 10.0.0.1 " + own:  false,
		"get /creds/db " + own:                 false,
	} {
		out, err := runRegistry(t, append(strings.Fields(command), node.stranger...)...)
		if (err == nil) != isAllowed || strings.Contains(out, "Error:  110:") == isAllowed {
			t.Errorf("%s: error %v: %s", command, err, out)
		}
	}
}

// The pod in docs/guides/kubernetes-pods.md is valid, and its second container registers it under the page's rule.
func TestPodRegisters(t *testing.T) {
	t.Parallel()
	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(readFile(t, "../docs/guides/kubernetes-pods.md")), -1)
	c := newChartCluster(t, blocks[0][1])
	pod := objects(t, blocks[1][1])[0]
	if err := newKubeSchemas(t).validate(pod); err != nil {
		t.Error(err)
	}
	name, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	node := c.start(t, "node-0", "")
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(web.Close)
	args := replaced(words(list(pod, "spec", "containers")[1], "args"), "https://rollcall.rollcall.svc:4001", node.url,
		"http://127.0.0.1:8080", web.URL, "/credentials/token", c.tokenFile(t, "shop", "default", name), "/credentials", c.dir)
	agent := exec.CommandContext(t.Context(), registryProgram(t), args...)
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = agent.Wait() }) // Killed.
	node.await(t, ":8080", "get", "/services/web/"+name)
}
