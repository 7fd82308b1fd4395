package nginxcerts

import (
	"os"
	"strings"
	"testing"

	"rollcall/lbsync/internal/nginxconf"
)

func TestOpenPort(t *testing.T) {
	const (
		open       = "listen 127.0.0.1:443 ssl default_server http2;\n"
		ownListen  = "listen 127.0.0.1:443 ssl;"
		ownDefault = "server { listen 127.0.0.1:443 ssl default_server; }"
	)
	for name, c := range map[string]struct {
		inBlock, beside string
		isOff           bool
		before, want    string
		obstacle        string
	}{
		"a site in the same file":  {beside: "server { " + ownListen + " }", want: open},
		"the block's own line":     {inBlock: ownListen, before: open},
		"a later default server":   {beside: ownDefault, before: open, want: open},
		"an earlier default":       {beside: ownDefault, obstacle: `"default_server" in `},
		"off before it has opened": {isOff: true},
		"off after it has opened":  {isOff: true, before: open, want: open},
	} {
		dir := ownDir(t.TempDir())
		main := "http { server { listen 127.0.0.1:80; include " + dir.file(listenFile) + "; " + c.inBlock + " } " + c.beside + " }"
		for file, text := range map[string]string{"nginx.conf": main, listenFile: listenHeader + c.before} {
			if err := os.WriteFile(dir.file(file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		conf, err := nginxconf.Read(dir.file("nginx.conf"))
		if err != nil {
			t.Fatal(err)
		}
		_, obstacle, err := newLayout(conf, dir).openPort(t.Context(), c.isOff)
		if err != nil || (obstacle == "") != (c.obstacle == "") || !strings.Contains(obstacle, c.obstacle) {
			t.Errorf("%s: the obstacle is %q, and the error %v", name, obstacle, err)
		}
		if text, _ := os.ReadFile(dir.file(listenFile)); string(text) != listenHeader+c.want {
			t.Errorf("%s: the file has:\n%s", name, text)
		}
	}
}
