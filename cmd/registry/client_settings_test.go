package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/settings"
	"rollcall/internal/register/agent"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/registry/client"
)

// With client settings, commands need no flag for a node that demands certificates, also if the file does not list that node.
func TestClientSettings(t *testing.T) {
	t.Parallel()
	p := startMutual(t, tlstest.Cert{})
	files := "cacert: ca.pem\ncert: " + filepath.Base(p.cert) + "\nkey: " + p.key + "\n"
	listed := p.dir.Write(t, "client.yaml", []byte("endpoints: ["+p.url+"]\n"+files))
	other := p.dir.Write(t, "other.yaml", []byte("endpoints: [https://127.0.0.1:1]\n"+files))
	for line, file := range map[string]string{"members": listed, "set /a b": listed, "ls --endpoints " + p.url: other} {
		if got := runCommand(t.Context(), testEnv(strings.Fields(line), settings.ClientVariable+"="+file)); got.code != 0 {
			t.Errorf("%s: exit code %d: %s", line, got.code, got.stderr)
		}
	}
	variable := settings.ClientVariable + "=" + listed
	host := start(t, testEnv([]string{"register", "--key", "/web/a", "--value", "127.0.1.1:80", "--drain-timeout=0s"}, variable))
	if got := runCommand(t.Context(), testEnv([]string{"watch", "/web/a", "--after-index", "1"}, variable)); got.code != 0 {
		t.Errorf("the host is not registered: exit code %d: %s", got.code, got.stderr)
	}
	host.stop()
	<-host.code
}

// Nodes and lbsync have their own files.
func TestDaemonsIgnoreClientSettings(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"serve --check-config --name=a", "lbsync --print-schema", "version"} {
		if got := runCommand(t.Context(), testEnv(strings.Fields(line), settings.ClientVariable+"=/no/such/file")); got.code != 0 {
			t.Errorf("%s: exit code %d: %s", line, got.code, got.stderr)
		}
	}
}

// Each file of --dir gets the client settings only if it has no credentials and no cluster of its own.
func TestClientSettingsInRegisterDir(t *testing.T) {
	t.Parallel()
	files, services := tlstest.NewDir(t), t.TempDir()
	ca := tlstest.NewCA(t, "a")
	cacert, token := files.Write(t, "ca.pem", ca.PEM), files.Write(t, "token", []byte("secret"))
	cert, key := files.WritePair(t, "admin", ca.Issue(t, tlstest.Cert{Client: true}))
	ownCert, ownKey := files.WritePair(t, "host", ca.Issue(t, tlstest.Cert{Client: true}))
	const node = "https://127.0.0.1:1"
	path := files.Write(t, "client.yaml", []byte("endpoints: ["+node+"]\ncacert: ca.pem\ntoken_file: token\ncert: "+cert+"\nkey: "+key+"\n"))
	for name, text := range map[string]string{"a": "", "b": "endpoints: [https://127.0.0.1:2]", "c": "cert: " + ownCert + "\ncert_key: " + ownKey} {
		if err := os.WriteFile(filepath.Join(services, name+".yaml"), []byte("key: /"+name+"/x\nvalue: 127.0.1.1:80\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f, cmd := registerFlags{Settings: agent.Defaults(), dir: services}, &cobra.Command{}
	f.Key, f.Value = "/line/x", "127.0.1.1:80"
	registerService(cmd.Flags(), &f.Settings)
	if err := f.useClientSettings(&cli{environment: testEnv(nil, settings.ClientVariable+"="+path)}, cmd); err != nil {
		t.Fatal(err)
	}
	all, err := f.load(slog.New(slog.DiscardHandler))
	if err != nil || len(all) != 4 {
		t.Fatalf("%+v, %v", all, err)
	}
	admin := agent.Settings{Endpoints: []string{node}, TLS: client.TLSFiles{CACert: cacert, Cert: cert, Key: key}, TokenFile: token}
	want := map[string]agent.Settings{
		"/line/x": admin, "/a/x": admin,
		"/b/x": {Endpoints: []string{"https://127.0.0.1:2"}},
		"/c/x": {Endpoints: []string{node}, TLS: client.TLSFiles{CACert: cacert, Cert: ownCert, Key: ownKey}},
	}
	for _, got := range all {
		if w := want[got.Key]; !slices.Equal(got.Endpoints, w.Endpoints) || got.TLS != w.TLS || got.TokenFile != w.TokenFile {
			t.Errorf("got %+v, want %+v", got, w)
		}
	}
}
