package page_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// nginxLines matches what docs/reference/health.md has for nginx.
var nginxLines = regexp.MustCompile("(?s)```nginx\n(.*?)```")

// With the lines of the document, the page works behind nginx below a path: it follows changes, and drains a host.
func TestBehindNginx(t *testing.T) {
	t.Parallel()
	document, err := os.ReadFile("../../../docs/reference/health.md")
	if err != nil {
		t.Fatal(err)
	}
	found := nginxLines.FindSubmatch(document)
	if found == nil {
		t.Fatal("docs/reference/health.md has no lines for nginx")
	}
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c := nodetest.NewClient(t, n.URL())
	nodetest.Set(t, c, "/frontends/fe1", "10.0.1.1:8080")
	dir, port := t.TempDir(), lbtest.FreePort(t)
	conf := fmt.Sprintf("daemon off;\npid %[1]s/pid;\nerror_log %[1]s/log;\nevents {}\nhttp {\naccess_log off;\nclient_body_temp_path %[1]s/a;\nproxy_temp_path %[1]s/b;\n"+
		"fastcgi_temp_path %[1]s/c;\nuwsgi_temp_path %[1]s/d;\nscgi_temp_path %[1]s/e;\nserver {\nlisten 127.0.0.1:%[2]s;\n%[3]s}\n}\n",
		dir, port, strings.ReplaceAll(string(found[1]), "https://10.0.0.1:4001", n.URL()))
	if err := os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	lbtest.Start(t, lbtest.Program(t, "nginx"), "-p", dir, "-c", filepath.Join(dir, "nginx.conf"))
	lbtest.Eventually(t, 10*time.Second, "nginx answers", func() bool {
		_, trouble := lbtest.Get(t.Context(), port)
		return !strings.Contains(trouble, "refused")
	})
	b := open(t, "http://127.0.0.1:"+port+"/rollcall/")
	b.sees("live", "fe1 10.0.1.1:8080 up")
	nodetest.Set(t, c, "/frontends/fe2", "10.0.1.2:8080")
	b.sees("fe2 10.0.1.2:8080 up")
	b.do(chromedp.KeyEvent(toFirstHost))
	b.sees("live", "/frontends/fe1 State up")
	b.do(chromedp.KeyEvent(kb.Tab + kb.Tab + kb.Tab + kb.Enter))
	b.sees("State drain by")
}
