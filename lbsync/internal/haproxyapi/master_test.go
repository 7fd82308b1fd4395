package haproxyapi

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// Answers to show proc. 2.6 and 3.4 are recorded, and 2.4 is the form of HAProxy's management guide 2.4. After a reload that
// has failed, 3.1 and later have the worker that serves among the old ones.
const (
	procs24 = `#<PID>          <type>          <relative PID>  <reloads>       <uptime>        <version>
1162            master          0               5               0d00h02m07s     2.4.0
# workers
1271            worker          1               0               0d00h00m00s     2.4.0
# old workers
1233            worker          [was: 1]        3               0d00h00m43s     2.4.0
# programs

`
	procs26 = `#<PID>          <type>          <reloads>       <uptime>        <version>
17339           master          2 [failed: 1]   0d00h01m14s     2.6.12-1+deb12u4
# workers
17467           worker          1               0d00h00m51s     2.6.12-1+deb12u4
# old workers
25526           worker          12              0d00h00m30s     2.6.12-1+deb12u4
# programs

`
	procs34 = `#<PID>          <type>          <reloads>       <uptime>        <version>      
1521            master          2 [failed: 1]   0d00h00m04s     3.4.7-1        
# workers
# old workers
1554            worker          1               0d00h00m02s     3.4.7-1        

`
)

func TestProcesses(t *testing.T) {
	for name, tt := range map[string]struct {
		reply string
		want  Processes
	}{
		"2.4": {procs24, Processes{Reloads: 5, Workers: []Process{{1271, 0, 0}}, Old: []Process{{1233, 3, 43 * time.Second}}}},
		"2.6": {
			procs26,
			Processes{Reloads: 2, failed: 1, Workers: []Process{{17467, 1, 51 * time.Second}}, Old: []Process{{25526, 12, 30 * time.Second}}},
		},
		"3.4": {procs34, Processes{Reloads: 2, failed: 1, Old: []Process{{1554, 1, 2 * time.Second}}}},
	} {
		got, err := parseProcesses(tt.reply)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if d := cmp.Diff(tt.want, got, cmp.AllowUnexported(Processes{}, Process{})); d != "" {
			t.Errorf("%s: -want +got\n%s", name, d)
		}
	}
	for _, bad := range []string{"", "\n", "garbage\n\n", procs26[:100], procs26[:len(procs26)-1], strings.Replace(procs26, "17467", "x", 1)} {
		if got, err := parseProcesses(bad); err == nil {
			t.Errorf("%q: %+v", bad, got)
		}
	}
}

// Answers to reload: none at all is 2.6's, the others are those of 3.0 to 3.4. Notices stand before the reason, and from 3.4 on
// long warnings.
func TestReloadAnswers(t *testing.T) {
	for _, good := range []string{"", "\n", "Success=1\n", "Success=1\n--\n[NOTICE]   (1) : Loading success.\n\n"} {
		if err := parseReload(good); err != nil {
			t.Errorf("%q: %v", good, err)
		}
	}
	err := parseReload("Success=0\n--\n[NOTICE]   (1) : Initializing new worker (2)\n" +
		"[WARNING]  (2) : HAProxy was started as root without any 'chroot' directive. " + strings.Repeat("A chroot limits. ", 30) + "\n" +
		"[ALERT]    (2) : config : parsing [h.cfg:9] : unknown keyword 'nonsense'\n\n")
	if err == nil || !strings.Contains(err.Error(), "unknown keyword 'nonsense'") {
		t.Errorf("HAProxy's words are lost: %v", err)
	}
	if err := parseReload("Permission denied\n"); err == nil {
		t.Error("an unknown answer is a success")
	}
}

// FuzzReply checks that only the known texts count as success, and that no text breaks a parser.
func FuzzReply(f *testing.F) {
	f.Add("\n")
	f.Add("Success=1\n")
	f.Add(procs26)
	f.Fuzz(func(t *testing.T, reply string) {
		text := strings.TrimRight(reply, "\n")
		if marker, err := ParseGeneration(reply); err == nil && marker != "" && !strings.Contains(reply, "<"+marker+">") {
			t.Errorf("%q has the marker %q", reply, marker)
		}
		if parseReload(reply) == nil && text != "" && strings.TrimSpace(text) != "" && !strings.HasPrefix(reply, "Success=1") {
			t.Errorf("%q is taken for a reload", reply)
		}
		_, _ = parsePID(reply)
		_, _ = parseProcesses(reply)
	})
}
