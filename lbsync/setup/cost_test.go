package setup_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
)

// Refused backends cost few checks, whether or not HAProxy's faults name them. All others move.
func TestRefusalsCostFewChecks(t *testing.T) {
	haproxy, bin := lbtest.Program(t, "haproxy"), t.TempDir()
	// It counts its runs, and silently refuses a pools.cfg with a certain word.
	script := "#!/bin/sh\necho >>" + bin + `/runs
for file; do case $file in *pools.cfg) grep -q refuse-me "$file" && exit 1; esac; done
exec ` + haproxy + ` "$@"`
	if err := os.WriteFile(bin+"/haproxy", []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	const backends = 32
	for _, tt := range []struct {
		rule          string
		refused, runs int
	}{
		{"frontend f@\n bind 127.0.0.1:90@\n http-request deny if { srv_is_up(b@/a) }\n", 16, 5},
		{"backend t@\n server a 127.0.0.11:80 track b@/a\n", 16, 5},
		{" description refuse-me\n", 2, 30},
	} {
		dir, text := t.TempDir(), []byte(head+" use_backend b%[req.hdr(to)]\n")
		for i := range backends {
			if text = fmt.Appendf(text, "backend b%d\n server a 127.0.0.11:%d check\n", i, 80+i); i < tt.refused {
				text = append(text, strings.ReplaceAll(tt.rule, "@", strconv.Itoa(i))...)
			}
		}
		write(t, filepath.Join(dir, "haproxy.cfg"), string(text))
		write(t, bin+"/runs", "")
		said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Joined = true })
		moved, runs := strings.Count(said, "its servers come from"), len(read(t, bin+"/runs"))
		if err != nil || moved != backends-tt.refused || runs > tt.runs {
			t.Errorf("%+v: %d backends move after %d checks: %v", tt, moved, runs, err)
		}
	}
}

// No backend is compared with all others. Allocations measure that work regardless of the machine's load.
func TestAffinityCostsLittle(t *testing.T) {
	withBalancers(t)
	cost := func(lines string) float64 {
		dir, text := t.TempDir(), []byte(head+" use_backend b%[req.hdr(to)]\n")
		for i := range 200 {
			text = fmt.Appendf(text, "backend b%[1]d\n%[2]s server a 127.0.%[1]d.11:80 cookie a%[1]d\n server b 127.0.%[1]d.12:80 cookie b%[1]d\n", i, lines)
		}
		write(t, filepath.Join(dir, "haproxy.cfg"), string(text))
		return testing.AllocsPerRun(1, func() {
			if _, err := run(t, dir, "haproxy.cfg", nil); err != nil {
				t.Fatal(err)
			}
		})
	}
	if plain, sticky := cost(""), cost(" cookie SRV insert\n balance source\n"); sticky > 2*plain {
		t.Errorf("%.0f allocations with cookies and hashes, %.0f without", sticky, plain)
	}
}
