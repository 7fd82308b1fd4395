package docker

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestBindings(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		own, bindings, want string // The first binding has port 1.
		warns               bool
	}{
		{"10.0.0.11", "127.0.0.1", "127.0.0.1:1", true},
		{"10.0.0.11", "::1", "[::1]:1", true},
		{"127.0.0.1", "127.0.0.1", "127.0.0.1:1", false},
		{"127.0.0.1", "10.0.0.11 127.0.0.1", "127.0.0.1:2", false},
		{"10.0.0.11", "127.0.0.1 192.168.5.11", "192.168.5.11:2", false},
		{"192.168.5.11", "10.0.0.11 192.168.5.11", "192.168.5.11:2", false},
		{"10.0.0.11", "127.0.0.1 :: 0.0.0.0", "{ip}:3", false},
		{"10.0.0.11", ":: 10.0.0.11", "10.0.0.11:2", false},
		{"fd00::11", "0.0.0.0 ::", "{ip}:2", false},
		{"", "127.0.0.1 :: 0.0.0.0", "{ip}:3", false},
	} {
		var one container
		one.own, _ = netip.ParseAddr(c.own)
		for i, ip := range strings.Fields(c.bindings) {
			one.Ports = append(one.Ports, port{IP: ip, Type: "tcp", PrivatePort: 80, PublicPort: uint16(i + 1)})
		}
		if one.address() != c.want || (one.caveat() != "") != c.warns {
			t.Errorf("%+v: %s, %q", c, one.address(), one.caveat())
		}
	}
}

func TestLoopbackWarnsOnce(t *testing.T) {
	t.Parallel()
	f := newFakeEngine(t, strings.NewReplacer("0.0.0.0", "127.0.0.1", `"::"`, `"::1"`).Replace(listed))
	f.staysIn("up")
	if got := f.log.Lines("WARN", "loopback", "container=web", "127.0.0.1:32768"); len(got) != 1 {
		t.Errorf("%q", got)
	}
}

// The loopback interface stands for the machine's network.
func TestCheckAddress(t *testing.T) {
	t.Parallel()
	const bridge = `"web":{"NetworkID":"b","IPAddress":"172.17.0.2"}`
	lan := func(id string) string { return `"lan":{"NetworkID":"` + id + `","IPAddress":"127.0.0.130"}` }
	proxied := product{oldest: "1.12", newest: "1.41", allowed: "/events|/containers/"}
	for name, c := range map[string]struct {
		product
		networks, mode, want string // address, check, at the entry's address, warning
	}{
		"macvlan":                {docker28, "{" + lan("lan") + "}", "lan", "127.0.0.130:80  false true"},
		"macvlan of Podman":      {podman5, "{" + lan("podman-lan") + "}", "bridge", "127.0.0.130:80  false true"},
		"macvlan with a route":   {docker28, "{" + lan("routed") + "}", "lan", "127.0.0.130:80 tcp://127.0.0.130:80 false false"},
		"macvlan and a bridge":   {docker28, "{" + lan("lan") + "," + bridge + "}", "lan", "127.0.0.130:80 tcp://172.17.0.2:80 false false"},
		"overlay and a bridge":   {docker28, `{"lan":{"NetworkID":"swarm","IPAddress":"198.51.100.7"},` + bridge + "}", "lan", "198.51.100.7:80 tcp://172.17.0.2:80 false false"},
		"overlay with the agent": {docker28, "{" + lan("swarm") + "}", "lan", "127.0.0.130:80 tcp://127.0.0.130:80 false false"},
		"a proxy hides networks": {proxied, "{" + bridge + "}", "web", "172.17.0.2:80 tcp://172.17.0.2:80 false false"},
		"host":                   {docker28, `{"host":{"IPAddress":""}}`, "host", "{ip}:80 tcp://127.0.0.1:80 true false"},
		"host of Podman 4.3":     {podman4, "null", "host", "{ip}:80 tcp://127.0.0.1:80 true false"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := c.start(t, mockContainer{mode: c.mode, listed: `{"Id":"1","Names":["/web"],"State":"running","Ports":[],
				"Labels":{"rollcall.service":"shop","rollcall.port":"80"},"NetworkSettings":{"Networks":` + c.networks + `}}`})
			s := f.awaitState("up").Services[0]
			var value struct{ Addr string }
			if err := json.Unmarshal([]byte(s.Value), &value); err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprintf("%s %s %t %t", value.Addr, s.Check.Target, s.Check.AtEntry, f.log.Has("WARN", "HEALTHCHECK")); got != c.want {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}
