package nginx

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"rollcall/lbsync/internal/nginxconf"
)

// configOf returns the configuration whose main file has a text.
func configOf(t *testing.T, text string) *nginxconf.Config {
	t.Helper()
	path := filepath.Join(t.TempDir(), "nginx.conf")
	writeFile(t, path, text)
	return readWithout(path)
}

// The listen directives of all included files count.
func TestListenersOfFiles(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"nginx.conf": "http {\n include sites/*;\n server { listen 80; listen [::]:80 default_server; }\n}\n",
		"sites/a":    "server {\n\tlisten 10.0.0.1:81 ssl;\n\t# listen 82;\n\tserver_name listen.example;\n include nginx.conf;}\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d := &Driver{main: filepath.Join(dir, "nginx.conf"), conf: Settings{Verify: "127.0.0.1:8999"}}
	if got, want := d.listeners(), []string{"127.0.0.1:8999", "10.0.0.1:81", "80", "[::]:80"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
