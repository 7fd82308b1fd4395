package pool

import (
	"errors"
	"net/netip"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"rollcall/internal/base/text"
	"rollcall/lbsync/lbtest/hostile"
)

var compareAddrs = cmpopts.EquateComparable(netip.AddrPort{}, netip.Addr{})

func up(addr string) Server {
	return Server{Addr: netip.MustParseAddrPort(addr), Weight: DefaultWeight, State: Up}
}

func named(host string, port uint16) Server {
	return Server{Host: host, Addr: netip.AddrPortFrom(netip.Addr{}, port), Weight: DefaultWeight, State: Up}
}

func with(s Server, change func(*Server)) Server {
	change(&s)
	return s
}

func TestParseValueAccepts(t *testing.T) {
	for _, tt := range []struct {
		value string
		want  Server
	}{
		{"10.0.1.1", up("10.0.1.1:7000")},
		{"10.0.1.1:8080", up("10.0.1.1:8080")},
		{"10.0.1.1:1", up("10.0.1.1:1")},
		{"10.0.1.1:65535", up("10.0.1.1:65535")},
		{"127.0.0.1", up("127.0.0.1:7000")},
		{"2001:db8::1", up("[2001:db8::1]:7000")},
		{"[2001:db8::1]:8080", up("[2001:db8::1]:8080")},
		{"2001:DB8:0::1", up("[2001:db8::1]:7000")},
		{"::1", up("[::1]:7000")},
		{"::ffff:10.0.1.1", up("10.0.1.1:7000")},
		{"host.example", named("host.example", 7000)},
		{"Host.Example:8080", named("host.example", 8080)},
		{"1.2.3.4.example", named("1.2.3.4.example", 7000)},
		{`{"addr":"10.0.1.1"}`, up("10.0.1.1:7000")},
		{` {"addr":"10.0.1.1"}`[1:] + "\n ", up("10.0.1.1:7000")},
		{`{"addr":"10.0.1.1","port":8080}`, up("10.0.1.1:8080")},
		{`{"addr":"10.0.1.1:8080","port":8080}`, up("10.0.1.1:8080")},
		{`{"addr":"[2001:db8::1]:81"}`, up("[2001:db8::1]:81")},
		{`{"addr":"host.example","port":81}`, named("host.example", 81)},
		{`{"addr":"10.0.1.1","weight":256}`, with(up("10.0.1.1:7000"), func(s *Server) { s.Weight = 256 })},
		{`{"addr":"10.0.1.1","weight":1}`, with(up("10.0.1.1:7000"), func(s *Server) { s.Weight = 1 })},
		{`{"addr":"10.0.1.1","weight":0}`, with(up("10.0.1.1:7000"), func(s *Server) { s.State = Drain })},
		{`{"addr":"10.0.1.1","weight":0,"state":"up"}`, with(up("10.0.1.1:7000"), func(s *Server) { s.State = Drain })},
		{`{"addr":"10.0.1.1","state":"drain"}`, with(up("10.0.1.1:7000"), func(s *Server) { s.State = Drain })},
		{`{"addr":"10.0.1.1","state":"down"}`, with(up("10.0.1.1:7000"), func(s *Server) { s.State = Down })},
		{`{"addr":"10.0.1.1","backup":true}`, with(up("10.0.1.1:7000"), func(s *Server) { s.Backup = true })},
		{`{"addr":"10.0.1.1","backup":false,"zone":"eu-1.a_b"}`, with(up("10.0.1.1:7000"), func(s *Server) { s.Zone = "eu-1.a_b" })},
		{`{"addr":"10.0.1.1","instance_id":"i-0f"}`, with(up("10.0.1.1:7000"), func(s *Server) { s.InstanceID = "i-0f" })},
		{`{"addr":"10.0.1.1","x":{"addr":"\n"},"y":[1,{}],"ADDR":null}`, up("10.0.1.1:7000")},
	} {
		got, err := ParseValue(tt.value, 7000)
		if err != nil {
			t.Errorf("%q: %v", tt.value, err)
			continue
		}
		if d := cmp.Diff(tt.want, got, compareAddrs); d != "" {
			t.Errorf("%q: -want +got\n%s", tt.value, d)
		}
	}
}

func TestParseValueRejects(t *testing.T) {
	for reason, values := range hostile.Values {
		for _, value := range values {
			got, err := ParseValue(value, 7000)
			if no, ok := errors.AsType[*RejectError](err); !ok || string(no.Reason) != reason {
				t.Errorf("%.80q: got %+v, %v, want %s", value, got, err, reason)
			}
		}
	}
}

func TestJSONSyntaxInsideAddrIsRejectedToo(t *testing.T) {
	for _, addr := range []string{`10.0.1.1\nx`, `{\"addr\":\"10.0.1.1\"}`, `10.0.1.1\u0000`, `10.0.1.1;`, `${HOME}`, `*`, `unix@/x`, ``} {
		_, err := ParseValue(`{"addr":"`+addr+`","port":80}`, 0)
		if no, ok := errors.AsType[*RejectError](err); !ok || no.Reason != ReasonSyntax {
			t.Errorf("%q: got %v", addr, err)
		}
	}
}

func TestParseValueWithoutDefaultPort(t *testing.T) {
	for _, value := range []string{"10.0.1.1", "2001:db8::1", "host.example", `{"addr":"10.0.1.1"}`} {
		_, err := ParseValue(value, 0)
		if no, ok := errors.AsType[*RejectError](err); !ok || no.Reason != ReasonNoPort {
			t.Errorf("%q: got %v, want %s", value, err, ReasonNoPort)
		}
	}
}

func TestCheckKey(t *testing.T) {
	for _, key := range []string{"fe1", "10.0.1.1:8080", "a/b/c", "i-0f_1@x+y=z~", "[::1]:80"[1:4]} {
		if err := CheckKey(key); err != nil {
			t.Errorf("%q: %v", key, err)
		}
	}
	for _, key := range hostile.Keys {
		if err := CheckKey(key); err == nil {
			t.Errorf("%.80q: accepted", key)
		}
	}
}

// safe is the law of the characters: whatever was in a value, only these reach a file.
var safe = regexp.MustCompile(`^s_[0-9a-f.:]+_[0-9]+$`)

func FuzzParseValue(f *testing.F) {
	for _, values := range hostile.Values {
		for _, v := range values {
			f.Add(v, uint16(80))
		}
	}
	for _, v := range []string{"10.0.1.1", "[2001:db8::1]:8080", "host.example:1", `{"addr":"10.0.1.1","weight":0,"zone":"a","backup":true}`} {
		f.Add(v, uint16(0))
	}
	for v := range typed {
		f.Add(v, uint16(80))
	}
	f.Fuzz(func(t *testing.T, value string, port uint16) {
		s, err := ParseValue(value, port)
		if err != nil {
			if _, ok := errors.AsType[*RejectError](err); !ok {
				t.Fatalf("error without a reason: %v", err)
			}
			return
		}
		again, err := ParseValue(s.Value(), 0)
		if err != nil || again != s {
			t.Fatalf("%q became %+v, and that became %+v, %v", value, s, again, err)
		}
		if again, err := parseCanonical(Canonical(value), port); err != nil || again != s {
			t.Fatalf("%q became %+v, and its canonical form %+v, %v", value, s, again, err)
		}
		if s.Addr.Port() == 0 || s.Weight < 1 || s.Weight > MaxWeight {
			t.Fatalf("%q became %+v", value, s)
		}
		if s.Host == "" && (!safe.MatchString(s.Name()) || !allowed(s.Addr.Addr())) {
			t.Fatalf("%q became %+v, %q", value, s, s.Name())
		}
		if !text.ConsistsOf(s.Host, ".-") || !text.ConsistsOf(s.Zone, "._-") || !text.ConsistsOf(s.InstanceID, "._-") {
			t.Fatalf("%q became %+v", value, s)
		}
	})
}
