package status_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
	"rollcall/internal/model/traffic"
)

// withTimeouts returns a cluster whose services have a response timeout in the registry, unless value is empty. Commas separate its load
// balancers a, b and so on. Each has a value, a source and traits.
func withTimeouts(value, balancers string, services ...string) (*snapshot.Snapshot, status.Cluster) {
	snap := &snapshot.Snapshot{At: time.Now(), Routes: view(""), Settings: &snapshot.Settings{}}
	var c status.Cluster
	for i := 0; value != "" && i < len(services); i++ {
		snap.Settings.Entries = append(snap.Settings.Entries, setting.ParseEntry(services[i]+"/response-timeout", value))
	}
	for i, traits := range strings.Split(balancers, ",") {
		r := timeoutReport("abcdefghij"[i:i+1], traits, services)
		if strings.Contains(traits, "older") {
			snap.Settings.Others = append(snap.Settings.Others, reports.Member{Name: r.Name, Config: r.Config})
		} else {
			snap.Settings.Reports = append(snap.Settings.Reports, r)
		}
		if !strings.Contains(traits, "by-hand") {
			c.Machines = append(c.Machines, machineOf(pki.Balancer, r.Name, ""))
		}
		for j := 0; !strings.Contains(traits, "lacks") && j < len(services); j++ {
			one := &snapshot.Service{Prefix: "/" + services[j]}
			if strings.Contains(traits, "elsewhere") {
				one.Prefix += "2"
			}
			hosts := reports.Report{Version: 1, InSync: true, Name: r.Name, Config: r.Config, Service: services[j]}
			one.Balancers = append(one.Balancers, hoststate.NewBalancer(hosts))
			snap.Services = append(snap.Services, one)
		}
	}
	return snap, c
}

func timeoutReport(name, traits string, services []string) setting.Report {
	words := strings.Fields(traits)
	r := setting.Report{Name: name, Kind: "haproxy", Config: "f"}
	state := setting.State{Value: strings.Trim(words[0], "?"), Source: setting.Source(words[1])}
	for _, word := range words[2:] {
		switch word {
		case "nginx", "feed":
			r.Kind = word
		case "stopped":
			r.Stopped = true
		case "error":
			r.Error = "disk full"
		case "kept":
			state.Kept = true
		case "ignores":
			state = state.Against("5m", "add a line")
		}
	}
	r.Groups = []setting.Group{{Services: services, States: setting.States{setting.ResponseTimeout: state}}}
	return r
}

func TestServiceSettings(t *testing.T) {
	t.Parallel()
	const set = `"registry service set web --response-timeout 2m`
	for name, c := range map[string]struct {
		value, balancers string
		health           status.Health
		says             string
	}{
		"an edit": {
			"", "2m lbsync.yaml, 50s balancer", status.Degraded,
			"Service web: load balancers differ in response-timeout: 2m on a f (lbsync.yaml); 50s on b f (balancer) Set it for all with " + set,
		},
		"edited defaults":      {"default", "50s balancer, 2m balancer", status.Degraded, set},
		"two sources":          {"", "2m lbsync.yaml, 2m balancer", status.OK, ""},
		"two distributions":    {"", "50s balancer, 1m balancer", status.OK, "--response-timeout 1m --wait 30s"},
		"two joins":            {"", "2m join, 3m join", status.OK, ""},
		"join and import":      {"", "1h join, 50s balancer", status.OK, ""},
		"no flag for it":       {"", "unlimited lbsync.yaml, 50s balancer", status.Degraded, "Give their files"},
		"beside nginx":         {"", "50s balancer, 1m default nginx", status.OK, ""},
		"an edit beside nginx": {"", "2m lbsync.yaml, 1m default nginx", status.OK, "differ"},
		"an unknown value":     {"", "2m lbsync.yaml, ? balancer", status.OK, ""},
		"by hand":              {"", "2m lbsync.yaml, 50s balancer by-hand", status.OK, ""},
		"another prefix":       {"", "2m lbsync.yaml, 50s balancer elsewhere", status.OK, ""},
		"stopped":              {"", "2m lbsync.yaml, 50s balancer stopped", status.OK, ""},
		"being set":            {"5m", "5m registry, 2m balancer, 3m registry kept", status.OK, ""},
		"being unset":          {"default", "5m registry kept, 2m balancer ignores", status.OK, ""},
		"ahead of this node":   {"", "5m registry, 2m balancer", status.OK, ""},
		"stuck":                {"5m", "5m registry error, 50s balancer error", status.Degraded, "apply the registry's settings on b f"},
		"nothing to apply":     {"", "50s balancer error", status.OK, ""},
		"invalid":              {"soon", "2m registry kept, 50s balancer", status.Degraded, "the last good value is in use: 2m on a f"},
		"lost":                 {"", "2m registry kept, 50s balancer", status.Degraded, "Set it again with " + set},
		"not followed":         {"5m", "1m default nginx ignores", status.Degraded, "but 1m on a f (default) On a: add a line."},
		"met in its own way":   {"5m", "5m registry, 1h balancer nginx", status.OK, ""},
		"a feed":               {"5m", "5m registry, ? default feed ignores", status.OK, "unknown on b feed"},
		"one override":         {"5m", "5m registry, 2m lbsync.yaml ignores", status.Degraded, "is 5m in the registry, but 2m on b f"},
		"a common override":    {"5m", "2m lbsync.yaml ignores, 2m lbsync.yaml ignores", status.OK, ""},
		"an override by hand":  {"5m", "5m registry, 2m lbsync.yaml ignores by-hand", status.OK, ""},
		"older":                {"5m", "5m registry, ? ? older", status.Degraded, "the lbsync on b is too old"},
		"older, no settings":   {"default", "2m lbsync.yaml, ? ? older", status.OK, ""},
		"older, no service":    {"5m", "5m registry, ? ? older lacks", status.OK, ""},
	} {
		s := new(status.Judge).Status(withTimeouts(c.value, c.balancers, "web"))
		got := ""
		for _, p := range s.Problems {
			got = p.Text + " " + p.Action
		}
		if s.Health != c.health || len(s.Problems) != min(len(c.says), 1) || !strings.Contains(got, c.says) || s.Services[0].Worst != status.OK {
			t.Errorf("%s: %s, %+v", name, s.Health, s.Problems)
		}
	}
}

func TestOnlyDifferencesThatBreakRequestsDegrade(t *testing.T) {
	t.Parallel()
	for _, one := range []struct {
		name           setting.Name
		edited, others string
		health         status.Health
	}{
		{setting.Protocol, "h2c", "http1", status.Degraded},
		{setting.Balance, "source", "roundrobin", status.Degraded},
		{setting.Balance, "leastconn", "roundrobin", status.OK},
		{setting.RetryOn, "none", "connect", status.OK},
		{setting.HTTPCheck, "/up", "none", status.OK},
	} {
		snap, c := withTimeouts("", "50s balancer, 50s balancer", "web")
		snap.Settings.Reports[0].Groups[0].States[one.name] = setting.State{Value: one.edited, Source: setting.FromYAML}
		snap.Settings.Reports[1].Groups[0].States[one.name] = setting.State{Value: one.others, Source: setting.FromDefault}
		s := new(status.Judge).Status(snap, c)
		if s.Health != one.health || len(s.Problems) != 1 {
			t.Errorf("%s %s: %s, %+v", one.name, one.edited, s.Health, s.Problems)
		}
	}
}

func TestUnknownSetting(t *testing.T) {
	t.Parallel()
	snap, c := withTimeouts("", "50s balancer", "web")
	snap.Settings.Entries = setting.Entries{setting.ParseEntry("web/colour", "red")}
	s := new(status.Judge).Status(snap, c)
	if s.Health != status.Degraded || !strings.Contains(s.Problems[0].Action, "registry rm /_service-settings/web/colour") {
		t.Errorf("%s, %+v", s.Health, s.Problems)
	}
	snap.Settings.Reports[0].Groups[0].States["colour"] = setting.State{Value: "red", Source: setting.FromRegistry}
	if s := new(status.Judge).Status(snap, c); s.Health != status.OK {
		t.Errorf("a newer lbsync follows it: %+v", s.Problems)
	}
}

func TestMixedBalancers(t *testing.T) {
	t.Parallel()
	yaml := func(value string) setting.State { return setting.State{Value: value, Source: setting.FromYAML} }
	cookie := setting.States{setting.Sticky: yaml("cookie SRV")}
	for name, c := range map[string]struct {
		kind           string
		haproxy, other setting.States
		health         status.Health
		says           string
	}{
		"an import":       {"haproxy", nil, setting.States{setting.FailOpen: {Value: "false", Source: setting.FromJoin}}, status.OK, ""},
		"fail_open":       {"haproxy", nil, setting.States{setting.FailOpen: yaml("false")}, status.OK, "--fail-open"},
		"sessions break":  {"nginx", cookie, nil, status.Degraded, "--sticky cookie --balance source --wait"},
		"kept by address": {"nginx", cookie, setting.States{setting.Balance: {Value: "source", Source: setting.FromRegistry}}, status.OK, ""},
		"no location":     {"nginx", cookie, setting.States{setting.Protocol: {}}, status.OK, ""},
		"a check":         {"nginx", setting.States{setting.HTTPCheck: yaml("/up")}, nil, status.OK, ""},
	} {
		snap, cluster := withTimeouts("", "50s balancer, 50s balancer "+c.kind, "web")
		for i, own := range []setting.States{c.haproxy, c.other} {
			states := snap.Settings.Reports[i].Groups[0].States
			maps.Copy(states, setting.States{
				setting.Protocol: {Value: "http1"}, setting.Sticky: {Value: "none"}, setting.Balance: {Value: "roundrobin"},
				setting.FailOpen: {Value: "true"}, setting.HTTPCheck: {Value: "none"},
			})
			maps.Copy(states, own)
		}
		s := new(status.Judge).Status(snap, cluster)
		if s.Health != c.health || len(s.Problems) != min(len(c.says), 1) || c.says != "" && !strings.Contains(s.Problems[0].Action, c.says) {
			t.Errorf("%s: %s, %+v", name, s.Health, s.Problems)
		}
	}
}

func TestLocationEditedForAnotherService(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]int{"8h": 0, "2h": 1} {
		snap, c := withTimeouts("", "50s balancer, 8h balancer nginx", "web")
		snap.Settings.Entries = setting.Entries{setting.ParseEntry("chat/idle-timeout", value)}
		if s := new(status.Judge).Status(snap, c); len(s.Problems) != want {
			t.Errorf("%s: %+v", value, s.Problems)
		}
	}
}

func TestProtocolHint(t *testing.T) {
	t.Parallel()
	for source, want := range map[setting.Source]bool{setting.FromDefault: true, setting.FromYAML: false} {
		snap, c := withTimeouts("", "50s balancer", "web")
		snap.Settings.Reports[0].Groups[0].States[setting.Protocol] = setting.State{Value: setting.HTTP1, Source: source}
		failing := service(t, "web", traffic.Failing, 1)
		snap.Services = []*snapshot.Service{{Service: failing, Hosts: failing.Summarize(snap.At)}}
		if action := new(status.Judge).Status(snap, c).Problems[0].Action; strings.Contains(action, "set web --protocol h2c") != want {
			t.Errorf("%s: %s", source, action)
		}
	}
}

func manyServices() (names []string) {
	for i := range 5000 {
		names = append(names, fmt.Sprintf("s%04d", i))
	}
	return names
}

func TestOneLineForManyServices(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"", "5m"} {
		s := new(status.Judge).Status(withTimeouts(value, "2m lbsync.yaml ignores, 50s balancer", manyServices()...))
		if len(s.Problems) != 1 || !strings.HasPrefix(s.Problems[0].Text, "Services s0000, s0001 and 4998 more: ") {
			t.Errorf("%q: %d problems", value, len(s.Problems))
		}
	}
}

func BenchmarkServiceSettings(b *testing.B) {
	snap, c := withTimeouts("", "2m lbsync.yaml, 50s balancer, 50s balancer", manyServices()...)
	for name, settings := range map[string]*snapshot.Settings{"with": snap.Settings, "without": nil} {
		snap.Settings = settings
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				new(status.Judge).Status(snap, c)
			}
		})
	}
}
