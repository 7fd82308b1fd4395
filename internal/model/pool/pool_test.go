package pool

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func TestCandidates(t *testing.T) {
	usable, rejected := Parser{Port: 80}.Parse([]Entry{
		{Key: "fe2", Value: "10.0.1.10"},
		{Key: "fe3", Value: "10.0.1.9:81"},
		{Key: "fe1", Value: "10.0.1.9"},
		{Key: "fe4", Value: `{"addr":"10.0.1.9","port":80,"weight":5}`},
		{Key: "fe5", Value: "x"},
		{Key: "fe 6", Value: "10.0.1.6"},
		{Key: "fe7", Value: "fe7.example"},
		{Key: "zone/[fe7]:80", Value: "2001:db8::1"},
	})
	var got []string
	for _, c := range usable {
		got = append(got, c.Key+" "+c.Server.Addr.String())
	}
	want := []string{"fe1 10.0.1.9:80", "fe2 10.0.1.10:80", "fe3 10.0.1.9:81", "zone/[fe7]:80 [2001:db8::1]:80"}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("-want +got\n%s", d)
	}
	wantRejected := []Rejection{{"fe 6", ReasonKey}, {"fe4", ReasonDuplicate}, {"fe5", ReasonSyntax}, {"fe7", ReasonHostName}}
	if d := cmp.Diff(wantRejected, rejected); d != "" {
		t.Errorf("-want +got\n%s", d)
	}
}

// An old entry that is down does not keep out the new one of the same host.
func TestDuplicateAddress(t *testing.T) {
	for _, tt := range []struct{ a, b, want string }{
		{`{"addr":"10.0.0.1","state":"down"}`, "10.0.0.1", "b"},
		{`{"addr":"10.0.0.1","state":"drain"}`, "10.0.0.1:80", "b"},
		{"10.0.0.1", `{"addr":"10.0.0.1","state":"down"}`, "a"},
		{"10.0.0.1", `{"addr":"10.0.0.1","weight":9}`, "a"},
		{`{"addr":"10.0.0.1","state":"down"}`, `{"addr":"10.0.0.1","state":"drain"}`, "a"},
	} {
		for _, entries := range [][]Entry{{{"a", tt.a}, {"b", tt.b}}, {{"b", tt.b}, {"a", tt.a}}} {
			got, rejected := Parser{Port: 80}.Parse(entries)
			if len(got) != 1 || got[0].Key != tt.want || len(rejected) != 1 || rejected[0].Key == tt.want || rejected[0].Reason != ReasonDuplicate {
				t.Errorf("%v: %+v, rejected %+v; want %s", entries, got, rejected, tt.want)
			}
		}
	}
}

func TestPortHint(t *testing.T) {
	for addr, want := range map[string]string{
		"[2001:db8::1:8080]:80": "(is 8080 the port? then write [2001:db8::1]:8080)",
		"[2001:db8::10]:80":     "", "[2001:db8::1:1]:80": "", "[2001:db8::1:ab80]:80": "", "10.0.0.1:80": "",
	} {
		if got := PortHint(netip.MustParseAddrPort(addr)); got != want {
			t.Errorf("%s: %q, want %q", addr, got, want)
		}
	}
}

func TestEveryReasonHelps(t *testing.T) {
	for _, r := range Reasons() {
		if r.Help() == "" {
			t.Errorf("%s does not say what the right form is", r)
		}
	}
}

// What comes out follows from the set of entries: their order does not matter, addresses are unique, and a bad entry changes
// nothing for the others.
func TestCandidatesLaws(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		values := rapid.SampledFrom([]string{"10.0.0.1", "10.0.0.2", "10.0.0.2:81", "10.0.0.10", "2001:db8::1", `{"addr":"10.0.0.1","weight":3}`})
		keys := rapid.StringMatching(`[a-c]{1,3}`)
		good := rapid.MapOf(keys, values).Draw(t, "good")
		var entries []Entry
		for k, v := range good {
			entries = append(entries, Entry{Key: k, Value: v})
		}
		r := Parser{Port: 80}
		want, _ := r.Parse(entries)
		entries = append(entries, Entry{Key: "bad", Value: rapid.StringMatching(`[ -/;-~]{0,20}`).Draw(t, "bad")})
		entries = rapid.Permutation(entries).Draw(t, "order")
		got, rejected := r.Parse(entries)
		if !slices.Equal(got, want) {
			t.Fatalf("got %+v, want %+v", got, want)
		}
		if len(got)+len(rejected) != len(entries) {
			t.Fatalf("%d servers and %d rejections of %d entries", len(got), len(rejected), len(entries))
		}
		taken := map[netip.AddrPort]bool{}
		for _, c := range got {
			if taken[c.Server.Addr] {
				t.Fatalf("%s comes twice", c.Server.Addr)
			}
			taken[c.Server.Addr] = true
		}
	})
}

func TestInZone(t *testing.T) {
	server := func(addr, zone string, state State) Server {
		s := up(addr)
		s.Zone, s.State = zone, state
		return s
	}
	for _, tt := range []struct {
		name, zone string
		own        State
		backups    []bool
	}{
		{"own zone first", "a", Up, []bool{false, true, true}},
		{"own zone is off", "a", Drain, []bool{false, false, false}},
		{"nothing here", "c", Up, []bool{false, false, false}},
		{"no zone", "", Up, []bool{false, false, false}},
	} {
		p := Pool{Servers: []Server{server("10.0.0.1:1", "a", tt.own), server("10.0.0.2:1", "b", Up), server("10.0.0.3:1", "", Up)}}
		var got []bool
		for _, s := range p.InZone(tt.zone).Servers {
			got = append(got, s.Backup)
		}
		if !slices.Equal(got, tt.backups) {
			t.Errorf("%s: backups %v, want %v", tt.name, got, tt.backups)
		}
	}
}

func TestWithRemote(t *testing.T) {
	server := func(addr string, backup bool) Server {
		return Server{Addr: netip.MustParseAddrPort(addr), Weight: 1, State: Up, Backup: backup}
	}
	own := Pool{Name: "a", Servers: []Server{server("10.0.0.2:80", false), server("10.0.0.4:80", false)}}
	remote := []Server{server("10.0.0.1:80", false), server("10.0.0.2:80", false), server("10.0.0.3:80", true), server("10.0.0.5:80", false)}
	for _, share := range []bool{false, true} {
		want := []Server{
			server("10.0.0.1:80", !share), server("10.0.0.2:80", false), server("10.0.0.3:80", true),
			server("10.0.0.4:80", false), server("10.0.0.5:80", !share),
		}
		if got := own.WithRemote(remote, share); !got.Equal(Pool{Name: "a", Servers: want}) {
			t.Errorf("share %v: %+v", share, got)
		}
	}
	if len(own.Servers) != 2 {
		t.Errorf("the pool itself has changed: %+v", own)
	}
}

// A busy host that is drained or stopping must not keep its requests as the other busy ones do.
func TestCheckOfMember(t *testing.T) {
	const busy = `{"addr":"10.0.0.1:80","state":"down","check":"timed out after 2s"`
	for _, tt := range []struct {
		value   string
		drained State
		want    string
	}{
		{busy + "}", "", "timed out after 2s"},
		{busy + "}", Drain, ""},
		{busy + `,"departure":"x"}`, "", ""},
	} {
		r := Parser{Drained: func(string, string) (State, bool) { return tt.drained, false }}
		if members, _ := r.Parse([]Entry{{Key: "a", Value: tt.value}}); members[0].Check != tt.want {
			t.Errorf("%+v: %q", tt, members[0].Check)
		}
	}
}
