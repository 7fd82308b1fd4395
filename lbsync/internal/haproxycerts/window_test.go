package haproxycerts_test

import (
	"io"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/net/http2"
)

// window returns how much a visitor may upload by HTTP/2 before HAProxy answers.
func (r *rig) window() uint32 {
	conn := r.dialTLS("h2")
	must(io.WriteString(conn, http2.ClientPreface))
	framer := http2.NewFramer(conn, conn)
	r.ok(framer.WriteSettings())
	size, _ := nextFrame[*http2.SettingsFrame](framer).Value(http2.SettingInitialWindowSize)
	return size
}

func TestWindow(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.put("a.test", issue("a.test"))
	r.start().applyByReload()
	sizesItself := exec.CommandContext(t.Context(), "haproxy", "-cc", "version_atleast(3.1)").Run() == nil
	if got := r.window(); (got == 1<<20) == sizesItself {
		t.Errorf("the window has %d bytes; HAProxy sizes it itself: %t", got, sizesItself)
	}
}

func TestOperatorsWindowStays(t *testing.T) {
	t.Parallel()
	r := newRig(t, "tune.h2.initial-window-size 200000")
	r.put("a.test", issue("a.test"))
	r.start().applyByReload()
	if got := r.window(); got != 200000 {
		t.Errorf("the window has %d bytes", got)
	}
}

// An earlier release has added no global section. lbsync leaves such a file alone, and reports nothing.
func TestMissingWindowIsNoFault(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.applyByReload()
	r.edit("frontend.cfg", "tune.h2.initial-window-size 1048576", "")
	edited := r.read("frontend.cfg")
	r.ok(r.reload())
	r.open()
	if o := r.apply(); len(o.Lines) > 0 || r.read("frontend.cfg") != edited {
		t.Errorf("outcome: %+v", o)
	}
}

func TestAdviceNamesWindow(t *testing.T) {
	t.Parallel()
	for global, want := range map[string]bool{"": true, "global\ntune.h2.initial-window-size 200000\n": false} {
		r := newRig(t)
		text := global + "frontend www\nbind " + r.ip + ":80\n"
		r.write("frontend.cfg", text)
		o := r.start().expectAdvice(text, "frontend www")
		for _, printed := range []string{o.Advice, strings.Join(o.Lines, "\n")} {
			if strings.Contains(printed, "tune.h2.initial-window-size 1048576") != want {
				t.Errorf("with %q: %s", global, printed)
			}
		}
	}
}
