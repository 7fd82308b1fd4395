package agent

import (
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"rollcall/internal/model/pool"
)

func TestEntryInAState(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		value string
		state pool.State
		want  string
	}{
		{"10.0.1.1:8080", pool.Up, "10.0.1.1:8080"},
		{"10.0.1.1:8080", pool.Drain, `{"addr":"10.0.1.1:8080","state":"drain"}`},
		{"fe1.example", pool.Down, `{"addr":"fe1.example","state":"down"}`},
		{"[2001:db8::1]:80", pool.Drain, `{"addr":"[2001:db8::1]:80","state":"drain"}`},
		{`{"weight":5,"addr":"10.0.1.1","state":"up","own":{"a":[1]}}`, pool.Drain, `{"addr":"10.0.1.1","own":{"a":[1]},"state":"drain","weight":5}`},
		{`{"addr":"10.0.1.1","state":"drain"}`, pool.Up, `{"addr":"10.0.1.1","state":"drain"}`},
		{`{"addr":"10.0.1.1","state":"drain"}`, pool.Down, `{"addr":"10.0.1.1","state":"down"}`},
		{`{"addr":"10.0.1.1","state":"down"}`, pool.Drain, `{"addr":"10.0.1.1","state":"down"}`},
	} {
		if got := (entry{value: tt.value}).in(tt.state); got != tt.want {
			t.Errorf("%s in %s: %s, want %s", tt.value, tt.state, got, tt.want)
		}
	}
}

func TestPlaceholders(t *testing.T) {
	t.Parallel()
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	s := Settings{Key: "frontends/{hostname}/", Value: `{"addr":"{ip}:8080","zone":"{hostname}"}`, Interface: "lo"}
	if e, err := s.expand(t.Context(), nil); err != nil || e != (entry{"/frontends/" + host, `{"addr":"127.0.0.1:8080","zone":"` + host + `"}`, netip.MustParseAddr("127.0.0.1")}) {
		t.Errorf("%+v, %v", e, err)
	}
	for ip, want := range map[string]string{"2001:db8::1": "[2001:db8::1]:80", "10.0.0.1": "10.0.0.1:80"} {
		s.Value = "{ip}:80"
		if e, err := s.expandWith(func(string) (string, error) { return ip, nil }); err != nil || e.value != want {
			t.Errorf("%+v, %v", e, err)
		}
	}
	s.Interface = "none0"
	if _, err := s.expand(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "--interface none0") {
		t.Error(err)
	}
}

// The entry has a form that old versions of lbsync accept, too. One that they accept already stays as it is.
func TestValuesAsTyped(t *testing.T) {
	t.Parallel()
	for value, want := range map[string][2]string{
		"{ip} \n":                         {"10.0.0.1", "2001:db8::1"},
		"[{ip}]":                          {"10.0.0.1", "2001:db8::1"},
		"{ip}:9000":                       {"10.0.0.1:9000", "[2001:db8::1]:9000"},
		"[{ip}]:9000":                     {"10.0.0.1:9000", "[2001:db8::1]:9000"},
		"http://{ip}:9000/":               {"10.0.0.1:9000", "[2001:db8::1]:9000"},
		`{"port":"80","addr":"{ip}"}`:     {`{"addr":"10.0.0.1","port":80}`, `{"addr":"2001:db8::1","port":80}`},
		`{"url":"{ip}:1", "addr":"{ip}"}`: {`{"url":"10.0.0.1:1", "addr":"10.0.0.1"}`, `{"url":"[2001:db8::1]:1", "addr":"2001:db8::1"}`},
	} {
		s := newSettings()
		s.Key, s.Value = "/web/a \n", value
		if err := s.Validate(); err != nil {
			t.Error(err)
		}
		for i, ip := range []string{"10.0.0.1", "2001:db8::1"} {
			if e, err := s.expandWith(func(string) (string, error) { return ip, nil }); err != nil || e.key != "/web/a" || e.value != want[i] {
				t.Errorf("%q: %+v, %v; want %s", value, e, err, want[i])
			}
		}
	}
}

// The address is that of the way to the registry. A registry on this machine has balancers elsewhere, to which 127.0.0.1 is themselves.
func TestAddressTowardsTheRegistry(t *testing.T) {
	t.Parallel()
	s := Settings{Endpoints: []string{"http://127.0.0.1:4001", "localhost:4001"}}
	ip, err := s.Address(t.Context())
	if err == nil && !net.IP(ip.AsSlice()).IsGlobalUnicast() {
		t.Errorf("%v", ip)
	}
	if got, err := sourceTo(t.Context(), "https://127.0.0.2"); err != nil || got.String() != "127.0.0.1" && got.String() != "127.0.0.2" {
		t.Errorf("%v, %v", got, err)
	}
}

func TestFaultySettings(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Settings){
		"":                                    func(*Settings) {},
		"--key is required":                   func(s *Settings) { s.Key = "" },
		"--value is required":                 func(s *Settings) { s.Value = "" },
		"--key /fe1: must be in a":            func(s *Settings) { s.Key = "/fe1" },
		"unknown placeholder {name}":          func(s *Settings) { s.Key = "/frontends/{name}" },
		"{zone} is only available in AWS":     func(s *Settings) { s.Key = "/frontends/{zone}" },
		`--value "{ip}:http": entry rejected`: func(s *Settings) { s.Value = "{ip}:http" },
		"has several addresses":               func(s *Settings) { s.Value = "10.0.1.1 172.17.0.1 :80" },
		"cannot have https":                   func(s *Settings) { s.Value = "https://{ip}:443" },
		"--ttl 10ms":                          func(s *Settings) { s.TTL = 1e7 },
		"--drain-timeout -1ns":                func(s *Settings) { s.DrainTimeout = -1 },
		"--rise and --fall":                   func(s *Settings) { s.Check.Rise = 0 },
		"--check-interval":                    func(s *Settings) { s.Check.Interval = 0 },
		"must be http, https, tcp, grpc":      func(s *Settings) { s.Check.Target = "htp://127.0.0.1" },
		"needs a host and a port":             func(s *Settings) { s.Check.Target = "tcp://127.0.0.1" },
	} {
		s := newSettings()
		change(&s)
		if err := s.Validate(); want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
