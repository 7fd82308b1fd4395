//go:build linux

package e2e

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
)

// issueToken returns a new token with a role.
func issueToken(t *testing.T, s *site, role string) string {
	t.Helper()
	return regexp.MustCompile(`rc-\S+`).FindString(s.run(t, "token create --role "+role))
}

// onLaptop prepares a command that has nothing but a token.
func onLaptop(t *testing.T, s *site, token, command string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), s.Command(t.Context()).Path, strings.Fields(command)...)
	cmd.Env = []string{"ROLLCALL_CLIENT_CONFIG=", "ROLLCALL_TOKEN=" + token}
	return cmd
}

func wantOutcome(t *testing.T, cmd *exec.Cmd, wantCode int, want string) {
	t.Helper()
	if code, out := outcome(cmd); code != wantCode || !strings.Contains(out, want) {
		t.Errorf("%s: exit code %d, want %d and %q: %s", cmd.Args[1:], code, wantCode, want, out)
	}
}

func TestTokenIsAllThatCommandsNeed(t *testing.T) {
	testenv.Root(t)
	testenv.Program(t, "haproxy")
	testenv.Program(t, "curl")
	runsLight(t)
	s := startSite(t, testsite.Options{Nodes: 3})
	admin := issueToken(t, s, "admin")
	reader := issueToken(t, s, "reader")
	join := issueToken(t, s, "balancer")
	released := strings.Join(strings.Split(reader, "-")[:4], "-")
	bare := strings.TrimPrefix(s.Nodes[0].URL, "https://")
	wantOutcome(t, onLaptop(t, s, admin, "set /color blue"), 0, "blue")
	wantOutcome(t, onLaptop(t, s, reader, "get /color --endpoints "+bare), 0, "blue")
	wantOutcome(t, onLaptop(t, s, released, "get /color --endpoints "+bare+" --cacert "+s.Nodes[0].Path("etc/rollcall/ca.pem")), 0, "blue")
	wantOutcome(t, onLaptop(t, s, join, "get /color --endpoints "+bare), 2, "this is a join token")
	wantOutcome(t, onLaptop(t, s, "", "get /color --endpoints "+bare), 2, "it is empty")
	wantOutcome(t, onLaptop(t, s, reader[:len(reader)-5], "get /color"), 1, "copy all of it")

	// On a joined machine, only a token that names its cluster replaces the certificate.
	for token, code := range map[string]int{reader: 4, released: 0, join: 0, "": 0} {
		cmd := s.Nodes[0].Command(t.Context(), "set", "/color", "blue", "--endpoints", bare)
		cmd.Env = append(cmd.Env, "ROLLCALL_TOKEN="+token)
		wantOutcome(t, cmd, code, "")
	}
	for _, credential := range [][]string{{"-H", "Authorization: Bearer " + reader}, {"-u", "me:" + reader}} {
		args := append([]string{"-fsS", "--cacert", s.Nodes[0].Path("etc/rollcall/ca.pem"), s.Nodes[0].URL + "/v2/keys/color"}, credential...)
		wantOutcome(t, exec.CommandContext(t.Context(), "curl", args...), 0, "blue")
	}
	checkTokenStaysSecret(t, s, admin)
	checkTunnel(t, s, reader)

	s.Nodes[0].Kill()
	wantOutcome(t, onLaptop(t, s, admin, "set /color red"), 0, "red")
}

// checkTokenStaysSecret points a command at servers that are no nodes. One has a host's certificate from the cluster's CA.
func checkTokenStaysSecret(t *testing.T, s *site, token string) {
	t.Helper()
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Errorf("%s got the token", r.Host)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	files := holderOf(t, joinWebHost(t, s, "fe1").Machine, "host").files
	ofHost, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	must(t, err)
	must(t, s.Nodes[0].Write("token", token))
	for _, conf := range []*tls.Config{nil, {Certificates: []tls.Certificate{ofHost}}} {
		server := httptest.NewUnstartedServer(handler)
		server.TLS = conf
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.StartTLS()
		t.Cleanup(server.Close)
		wantOutcome(t, onLaptop(t, s, token, "get /color --endpoints "+server.URL), 4, "another cluster")
		wantOutcome(t, onLaptop(t, s, "", "get /color --token-file "+s.Nodes[0].Path("token")+" --endpoints "+server.URL), 4, "another cluster")
		wantOutcome(t, onLaptop(t, s, token, "get /color --endpoints "+server.URL+","+s.Nodes[0].URL), 0, "blue")
		wantOutcome(t, onLaptop(t, s, token, "import --from "+server.URL), 2, "")
	}
	plain := httptest.NewServer(handler)
	defer plain.Close()
	wantOutcome(t, onLaptop(t, s, token, "get /color --endpoints "+plain.URL), 2, "never sent by plain HTTP")
	wantOutcome(t, onLaptop(t, s, token, "get /color --endpoints "+plain.Listener.Addr().String()), 2, "")
}

// checkTunnel runs commands in a network of their own, whose only way out leads to the first node.
func checkTunnel(t *testing.T, s *site, token string) {
	t.Helper()
	socket := s.Nodes[0].Path("tunnel")
	const tunnel = "defaults\n timeout connect 5s\n timeout client 30s\n timeout server 30s\nlisten tunnel\n"
	must(t, s.Nodes[0].Write("far.cfg", tunnel+" bind "+socket+"\n server node "+strings.TrimPrefix(s.Nodes[0].URL, "https://")+"\n"))
	must(t, s.Nodes[0].Write("near.cfg", tunnel+" bind 127.0.0.1:4001\n server far "+socket+"\n"))
	const script = `haproxy -D -f far.cfg && unshare --net sh -ec 'ip link set lo up; haproxy -D -f near.cfg; $0 status; $0 why /color' $0`
	laptop := onLaptop(t, s, token, "")
	cmd := exec.CommandContext(t.Context(), "unshare", "--pid", "--fork", "--kill-child", "sh", "-c", script, laptop.Path)
	cmd.Dir = s.Nodes[0].Path("")
	cmd.Env = append(laptop.Environ(), "PATH="+os.Getenv("PATH"), "ROLLCALL_ENDPOINTS=localhost")
	if code, out := outcome(cmd); code != 0 || !strings.Contains(out, "3 ready") || strings.Contains(out, "failed") {
		t.Errorf("through a tunnel: exit code %d: %s", code, out)
	}
}
