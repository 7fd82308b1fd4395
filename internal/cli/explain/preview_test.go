package explain

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/lbsync"
)

func TestPreviewText(t *testing.T) {
	p := previewPrinter{}
	p.print(lbsync.Preview{
		Config: "a.cfg", Kind: "haproxy", Before: []byte("one\n\x1b[31m\r\ntwo\n"), After: []byte("one\ntwo\nthree\n"),
		Plan: lbsync.Plan{Running: true, Commands: []string{"add server b/s", "set\x07"}, ReloadReason: "the frontend differs"},
	})
	p.print(lbsync.Preview{Config: "b.conf", Kind: "nginx", After: []byte("x\n")})
	p.print(lbsync.Preview{Config: "c.conf", Kind: "nginx", Before: []byte("x\n"), After: []byte("x\n"), Plan: lbsync.Plan{Running: true}})
	p.print(lbsync.Preview{Config: "d.conf", Kind: "nginx", Before: []byte("x\n"), After: []byte("x\n"), PlanErr: errors.New("no\x00thing")})
	p.print(lbsync.Preview{Config: "e.conf", Kind: "nginx", Before: []byte("x\n"), After: []byte("y\n"), Refused: lbsync.ErrForeign})
	want := `--- a.cfg
+++ a.cfg
@@ -1,3 +1,3 @@
 one
-\x1b[31m\r
 two
+three
haproxy a.cfg: the file would be replaced
  command: add server b/s
  command: set\a
  reload: the frontend differs
--- /dev/null
+++ b.conf
@@ -0,0 +1 @@
+x
nginx b.conf: the file would be created
  the load balancer is not responding, so its running configuration is unknown
nginx c.conf: the file would not change
  the running load balancer needs no changes
nginx d.conf: the file would not change
  failed to plan changes for the running load balancer: no\x00thing
--- e.conf
+++ e.conf
@@ -1 +1 @@
-x
+y
nginx e.conf: the new file would be rejected; the current one is kept
`
	if d := cmp.Diff(want, p.String()); d != "" {
		t.Errorf("-want +got\n%s", d)
	}
}

func TestPreviewColors(t *testing.T) {
	p := previewPrinter{colored: true}
	p.print(lbsync.Preview{Config: "a", Kind: "nginx", Before: []byte("-- x\n"), After: []byte("++ x\n"), Plan: lbsync.Plan{Running: true}})
	want := "\x1b[1m--- a\x1b[0m\n\x1b[1m+++ a\x1b[0m\n\x1b[36m@@ -1 +1 @@\x1b[0m\n\x1b[31m--- x\x1b[0m\n\x1b[32m+++ x\x1b[0m\n" +
		"\u001b[1mnginx a: the file would be replaced\u001b[0m\n  the running load balancer needs no changes\n"
	if d := cmp.Diff(want, p.String()); d != "" {
		t.Errorf("-want +got\n%s", d)
	}
}
