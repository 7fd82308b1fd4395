package settings

import (
	"crypto/tls"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"rollcall/internal/security/tlsfiles/tlstest"
)

const fullFile = "endpoints: [https://127.0.0.1:1, https://127.0.0.1:2]\ncacert: ca\ncert: crt\nkey: pem\ntoken_file: tok\n"

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// machineDir returns a directory with a client.yaml and the files of fullFile.
func machineDir(t *testing.T, text string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"client.yaml": text, "ca": "", "crt": "", "pem": "", "tok": ""} {
		writeFile(t, filepath.Join(dir, name), text)
	}
	return dir
}

// applied returns the flags that are set after a command line and the client settings, with paths relative to dir.
func applied(dir, line string, vars map[string]string) (string, error) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.StringSlice("endpoints", []string{"http://127.0.0.1:4001"}, "")
	for _, name := range []string{"cacert", "cert", "key", "token-file", "identity"} {
		flags.String(name, "", "")
	}
	if strings.HasPrefix(line, "register") {
		flags.String("cert-key", "", "")
	}
	if err := flags.Parse(strings.Fields(line)); err != nil {
		return "", err
	}
	lookup := func(name string) (string, bool) { value, ok := vars[name]; return value, ok }
	_, err := Client{Flags: flags, Lookup: lookup, Probe: true}.apply(filepath.Join(dir, "client.yaml"))
	var set []string
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			set = append(set, f.Name+"="+f.Value.String())
		}
	})
	return strings.NewReplacer(dir+"/", "", "127.0.0.1", "").Replace(strings.Join(set, " ")), err
}

func TestClientCredentials(t *testing.T) {
	const both = "endpoints=[https://:1,https://:2]"
	dir := machineDir(t, fullFile)
	for line, want := range map[string]string{
		"":                                 "cacert=ca cert=crt " + both + " key=pem token-file=tok",
		"register --key /web/a":            "cacert=ca cert=crt cert-key=pem " + both + " key=/web/a token-file=tok",
		"--endpoints https://127.0.0.1:2/": "cacert=ca cert=crt endpoints=[https://:2/] key=pem token-file=tok",
		"--endpoints https://127.0.0.1:3":  "endpoints=[https://:3]",
		"--endpoints http://127.0.0.1:1":   "endpoints=[http://:1]",
		"--token-file own":                 "cacert=ca " + both + " token-file=own",
		"--token-file=":                    "cacert=ca " + both + " token-file=",
		"--cert own --key own":             "cacert=ca cert=own " + both + " key=own",
		"--key own":                        "cacert=ca " + both + " key=own",
		"register --identity aws":          "cacert=ca " + both + " identity=aws",
		"--cacert own":                     "cacert=own cert=crt " + both + " key=pem token-file=tok",

		"--endpoints https://127.0.0.1:1,https://127.0.0.1:3":              "cacert=ca cert=crt endpoints=[https://:1,https://:3] key=pem",
		"--endpoints https://127.0.0.1:1,https://127.0.0.1:3 --cacert own": "cacert=own endpoints=[https://:1,https://:3]",
	} {
		if got, err := applied(dir, line, nil); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", line, got, err, want)
		}
	}
	dir = machineDir(t, "token_file: tok\n")
	for line, want := range map[string]string{"": "token-file=tok", "--endpoints http://127.0.0.1:3": "endpoints=[http://:3]"} {
		if got, err := applied(dir, line, nil); err != nil || got != want {
			t.Errorf("a file without endpoints, %q: got %q, %v; want %q", line, got, err, want)
		}
	}
}

// An endpoint that the file does not list gets the TLS files only if the file's CA has signed its certificate, and never the token.
func TestClientUnlistedNode(t *testing.T) {
	dir, own := machineDir(t, fullFile), tlstest.NewCA(t, "own")
	writeFile(t, filepath.Join(dir, "ca"), string(own.PEM))
	for ca, want := range map[*tlstest.CA]bool{own: true, tlstest.NewCA(t, "other"): false} {
		pair := ca.Issue(t, tlstest.Cert{})
		cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewUnstartedServer(nil)
		server.TLS = &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert}
		server.StartTLS()
		got, err := applied(dir, "--endpoints "+server.URL, nil)
		server.Close()
		if err != nil || strings.Contains(got, "cacert=") != want || strings.Contains(got, "key=") != want || strings.Contains(got, "token") {
			t.Errorf("same CA %t: %q, %v", want, got, err)
		}
	}
}

func TestClientFileOrder(t *testing.T) {
	dir, home, xdg := machineDir(t, "endpoints: [http://machine]"), t.TempDir(), t.TempDir()
	writeFile(t, filepath.Join(home, ".config/rollcall/client.yaml"), "endpoints: [http://home]")
	writeFile(t, filepath.Join(xdg, "rollcall/client.yaml"), "endpoints: [http://xdg]")
	named := writeFile(t, filepath.Join(dir, "named"), "endpoints: http://named")
	for want, vars := range map[string]map[string]string{
		"endpoints=[http://machine]": {"HOME": t.TempDir()},
		"endpoints=[http://home]":    {"HOME": home},
		"endpoints=[http://xdg]":     {"HOME": home, "XDG_CONFIG_HOME": xdg},
		"endpoints=[http://named]":   {"HOME": home, ClientVariable: named},
		"":                           {"HOME": home, ClientVariable: ""},
	} {
		if got, err := applied(dir, "", vars); err != nil || got != want {
			t.Errorf("%v: got %q, %v; want %q", vars, got, err, want)
		}
	}
	if _, err := applied(dir, "", map[string]string{ClientVariable: named + "-missing"}); err == nil {
		t.Error("a named file need not exist")
	}
}

func TestClientFileErrors(t *testing.T) {
	for text, want := range map[string]string{
		"timeout: 1s":         `client.yaml:1:1: unknown key "timeout"; the keys are endpoints, `,
		"endpoint: http://a":  "did you mean endpoints?",
		"cert: crt":           "cert and key must be set together",
		"token_file: missing": "failed to read the token file that ",
	} {
		if _, err := applied(machineDir(t, text), "", nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
