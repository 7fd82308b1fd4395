package certs

import (
	"fmt"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https"
)

// wantAfterRestart also expects the report from the files alone, and that each name's path has its certificate.
func (r *rig) wantAfterRestart(served, files string) {
	r.t.Helper()
	r.want(served)
	r.wantFiles(files)
	before := r.outlet.goal
	r.isAway = true
	r.restart()
	r.want(served)
	r.wantFiles(files)
	r.isAway = false
	if !r.outlet.goal.asksForSame(before) {
		r.t.Error("the restart has changed the goal, so nginx would be reloaded")
	}
	for _, f := range r.outlet.goal.Files {
		text, err := os.ReadFile(f.Path)
		must(r.t, err)
		if string(text) != string(f.PEM) {
			r.t.Errorf("%s does not have the certificate of %s", f.Path, f.Name)
		}
	}
}

// copyFile gives names files of their own, as the sixth release does.
func (r *rig) copyFile(from https.Name, names ...https.Name) {
	text, err := os.ReadFile(r.options.Dir.File(from))
	must(r.t, err)
	for _, name := range names {
		must(r.t, os.WriteFile(r.options.Dir.File(name), text, 0o600))
	}
}

func TestCertificateIsStoredOnce(t *testing.T) {
	play(t, "through a renewal and its removal", func(r *rig) {
		r.publish("c.test")
		r.upload("one", day, "b.test", "a.test", "c.test")
		r.wantAfterRestart("a.test=one b.test=one c.test=one>", "a.test=one")
		r.upload("two", day, "b.test", "a.test", "c.test")
		r.wantAfterRestart("a.test=two b.test=two c.test=two>", "a.test=two")
		if len(r.asked) != 2 || r.outlet.checked != 2 {
			r.t.Errorf("it has asked for %s, and checked %d files", r.asked, r.outlet.checked)
		}
		r.values[https.UploadedDir+"/b.test"] = https.Removed
		r.wantAfterRestart("", "")
	})
	play(t, "with overlapping uploads", func(r *rig) {
		r.upload("old", day, "z.test", "a.test", "b.test")
		r.settle()
		time.Sleep(time.Second)
		r.upload("new", day, "y.test", "a.test")
		r.wantAfterRestart("a.test=new b.test=old y.test=new z.test=old", "a.test=new b.test=old")
		r.values[https.UploadedDir+"/y.test"] = https.Removed
		r.wantAfterRestart("a.test=old b.test=old z.test=old", "a.test=old")
		if len(r.asked) != 2 {
			r.t.Errorf("it has asked for %s", r.asked)
		}
	})
	play(t, "that the registry has lost", func(r *rig) {
		r.upload("lost", day, "z.test", "a.test")
		r.settle()
		delete(r.values, https.UploadedDir+"/z.test")
		r.upload("new", day, "a.test")
		r.wantAfterRestart("a.test=new z.test=lost", "a.test=new z.test=lost")
	})
	play(t, "or refused for all names", func(r *rig) {
		r.upload("good", day, "a.test", "b.test")
		r.settle()
		r.upload("bad", day, "a.test", "b.test")
		r.outlet.rejects = map[https.Name]string{"a.test": "short key"}
		r.wantFault("b.test", "short key")
		r.want("a.test=good b.test=good")
	})
	play(t, "after the loss of the memory", func(r *rig) {
		r.upload("one", day, "a.test", "b.test")
		r.settle()
		must(r.t, os.Remove(r.options.Dir.memoryPath()))
		clear(r.keys)
		r.restart()
		r.wantAfterRestart("a.test=one b.test=one", "a.test=one")
	})
}

func TestFileForEachNameIsMerged(t *testing.T) {
	r := newRig(t)
	r.upload("one", day, "a.test", "b.test", "c.test", "d.test")
	r.settle()
	r.copyFile("a.test", "b.test", "c.test", "d.test")
	must(t, os.Truncate(r.options.Dir.File("d.test"), 100))
	r.outlet.named = "c.test.pem"
	r.restart()
	r.wantAfterRestart("a.test=one b.test=one c.test=one d.test=one", "a.test=one c.test=one")
}

func TestNameGetsTheFileThatTheOperatorNames(t *testing.T) {
	r := newRig(t)
	r.upload("one", day, "a.test", "b.test", "c.test")
	r.settle()
	r.outlet.named = "b.test.pem"
	r.wantAfterRestart("a.test=one b.test=one c.test=one", "a.test=one b.test=one")
	r.upload("two", day, "a.test", "b.test", "c.test")
	r.wantAfterRestart("a.test=two b.test=two c.test=two", "a.test=two b.test=two")
	r.outlet.named = ""
	r.wantAfterRestart("a.test=two b.test=two c.test=two", "a.test=two")
}

// A node takes 256 KiB in a request for keys.
func TestRequestsForKeysFitTheNodesLimit(t *testing.T) {
	const count = 1100
	r := newRig(t)
	parent := strings.Repeat("."+strings.Repeat("a", 60), 4)
	for i := range count {
		r.upload("long", day, fmt.Sprintf("n%04d%s.com", i, parent))
	}
	clear(r.keys) // Writing the files would take long.
	r.manager.update(t.Context())
	r.balancer.update(t.Context())
	r.manager.update(t.Context())
	asked := 0
	for _, keys := range r.asked {
		asked += len(keys)
		if size := len(url.Values{"key": keys}.Encode()); size > 256<<10 {
			t.Errorf("a request for %d keys has %d bytes", len(keys), size)
		}
	}
	if asked != count {
		t.Errorf("it has asked for %d keys, want %d", asked, count)
	}
}
