package main

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	goetcd "github.com/coreos/go-etcd/etcd"
	clientv2 "go.etcd.io/etcd/client/v2"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// protected runs a node on which the token in a file may write /frontends/fe1.
func protected(t *testing.T) (url, tokenFile string) {
	t.Helper()
	dir := t.TempDir()
	rules, tokenFile := filepath.Join(dir, "access.yaml"), filepath.Join(dir, "token")
	text := fmt.Sprintf(`{tokens: {fe1: "%x"}, rules: [{role: host, token: "*", keys: ["/frontends/{instance}"]}]}`, sha256.Sum256([]byte("secret")))
	for path, text := range map[string]string{rules: text, tokenFile: "secret\n"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n, _ := nodetest.Run(t, node.Config{Name: "dot", Access: rules})
	return n.URL(), tokenFile
}

func TestTokenFile(t *testing.T) {
	t.Parallel()
	url, file := protected(t)
	for _, c := range []struct {
		args string
		want outcome
	}{
		{"set /frontends/fe1 1 --token-file " + file, outcome{0, "1\n", ""}},
		{"get /frontends/fe1 --token-file " + file, outcome{0, "1\n", ""}},
		{"ls / --token-file " + file, outcome{0, "/frontends\n", ""}},
		{"set /frontends/fe2 1 --token-file " + file, outcome{4, "", "writing /frontends/fe2 needs a rule"}},
		{"get /frontends/fe1", outcome{4, "", "authentication required"}},
		{"get /frontends/fe1 --token-file /none", outcome{1, "", "/none"}},
		{"backup - --token-file /dev/null", outcome{1, "", "must contain exactly one token"}},
	} {
		got := runCommand(t.Context(), testEnv(strings.Fields(c.args), "ROLLCALL_ENDPOINTS="+url))
		if got.code != c.want.code || got.stdout != c.want.stdout || !strings.Contains(got.stderr, c.want.stderr) || strings.Contains(got.stderr, "secret") {
			t.Errorf("%s: %+v, want %+v", c.args, got, c.want)
		}
	}
}

// lbsync shows its token, from the file or from the flag.
func TestTokenOfLbsync(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	url, file := protected(t)
	if got := runCommand(t.Context(), testEnv([]string{"set", "/frontends/fe1", "10.0.1.7:80"}, "ROLLCALL_ENDPOINTS="+url, "ROLLCALL_TOKEN_FILE="+file)); got.code != 0 {
		t.Fatalf("%+v", got)
	}
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(url))
	args := []string{"lbsync", "--dry-run", "--adopt", "--config", d.File("lbsync.yaml")}
	if got := runCommand(t.Context(), testEnv(args)); !strings.Contains(got.stderr, "authentication required") {
		t.Errorf("without a token: %+v", got)
	}
	if got := runCommand(t.Context(), testEnv(append(args, "--token-file", file))); !strings.Contains(got.stdout, "10.0.1.7:80") {
		t.Errorf("with the flag: %+v", got)
	}
	d.Write(t, "lbsync.yaml", "token_file: "+file+"\n"+d.YAML)
	if got := runCommand(t.Context(), testEnv(args)); !strings.Contains(got.stdout, "10.0.1.7:80") {
		t.Errorf("with the file: %+v", got)
	}
}

// Old clients send the token as a password.
func TestTokenAsPassword(t *testing.T) {
	t.Parallel()
	url, _ := protected(t)
	writes := map[string]func(t *testing.T, key, password string) error{
		"etcdctl": func(t *testing.T, key, password string) error {
			t.Helper()
			if got := runEtcdctl(t, url, []string{"--username", "any:" + password, "set", key, "1"}); got.code != 0 {
				return fmt.Errorf("%+v", got)
			}
			return nil
		},
		"curl": func(t *testing.T, key, password string) error {
			t.Helper()
			curl := lbtest.Program(t, "curl")
			out, err := exec.CommandContext(t.Context(), curl, "-sSf", "-u", "any:"+password, url+"/v2/keys"+key, "-XPUT", "-d", "value=1").CombinedOutput()
			if err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		},
		"go-etcd": func(t *testing.T, key, password string) error {
			t.Helper()
			c := goetcd.NewClient([]string{url})
			c.SetCredentials("any", password)
			_, err := c.Set(key, "1", 0)
			return err
		},
		"client/v2": func(t *testing.T, key, password string) error {
			t.Helper()
			c, err := clientv2.New(clientv2.Config{Endpoints: []string{url}, Username: "any", Password: password, Transport: http.DefaultTransport.(*http.Transport)})
			if err != nil {
				return err
			}
			_, err = clientv2.NewKeysAPI(c).Set(t.Context(), key, "1", nil)
			return err
		},
	}
	for name, write := range writes {
		t.Run(name, func(t *testing.T) {
			if err := write(t, "/frontends/fe1", "secret"); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			for _, c := range []struct{ key, password string }{{"/frontends/fe2", "secret"}, {"/frontends/fe1", "wrong"}} {
				if err := write(t, c.key, c.password); err == nil || !strings.Contains(err.Error(), "110") && !strings.Contains(err.Error(), "401") {
					t.Errorf("%s: %s with the password %s: %v", name, c.key, c.password, err)
				}
			}
		})
	}
}
