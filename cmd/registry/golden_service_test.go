package main

import (
	"context"
	"strings"
	"testing"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
)

// followSettings has a load balancer report the registry's settings for blue and green, and answer questions. The states that it does not
// take from there are by "SERVICE/SETTING".
func (g *golden) followSettings(name string, own map[string]setting.State) {
	g.changeMember(name, func(m *reports.Member) { m.Settings = true })
	others := g.afterWrite
	g.afterWrite = func() {
		if others != nil {
			others()
		}
		files, _ := snapshot.Source{Client: g.client}.List(context.Background(), dirs.Settings)
		entries := snapshot.NewSettings(files, nil, nil).Entries
		r := setting.Report{
			Name: name, Kind: "haproxy", Config: goldenConfig, Member: goldenMember,
			Answers: map[string]setting.Answer{},
		}
		for _, service := range []string{"blue", "green"} {
			r.Groups = append(r.Groups, setting.Group{Services: []string{service}, States: goldenStates(service, entries.Values(service), own)})
		}
		for _, f := range files {
			if service, id, isQuestion := setting.ParseQuestion(strings.TrimPrefix(f.Key, dirs.Settings+"/")); isQuestion {
				r.Answers[id] = setting.Answer{Registry: entries.Values(service), States: r.StatesOf(service)}
			}
		}
		g.set(reports.Settings.Key(dirs.Reports, r.Header), r.Text())
	}
	g.afterWrite()
}

func goldenStates(service string, values setting.Values, own map[string]setting.State) setting.States {
	defaults := setting.Values{setting.Protocol: setting.HTTP1, setting.Sticky: setting.None, setting.Balance: setting.RoundRobin}
	states := setting.States{}
	for _, name := range setting.Names {
		switch state, isOwn := own[service+"/"+string(name)]; {
		case isOwn:
			states[name] = state.Against(values[name], "remove "+name.YAMLKey()+" from lbsync.yaml")
		case values[name] != "":
			states[name] = setting.State{Value: values[name], Source: setting.FromRegistry}
		default:
			states[name] = setting.State{Value: defaults[name], Source: setting.FromDefault}
		}
	}
	return states
}

func goldenServiceSet(t *testing.T) {
	t.Helper()
	g := newGolden(t, node.Config{})
	g.note("A mistake sends no request.")
	for _, flags := range []string{
		"", "--protocol h2c --sticky ip", "--protocol grpc", "--response-timeout 90", "--fail-open false", "--balance least_conn", "--timeout 5m",
		"--sticky default", "--http-check /up status=200", "--http-check up", "sticky=cookie", "--like blue", "--like=",
	} {
		g.run("service set blue " + flags)
	}
	g.run("service set /services/blue --sticky cookie", "service unset blue", "service get blue")
	g.note("There is no load balancer.")
	g.run("service set blue --sticky cookie", "service set blue --sticky cookie --wait 1500ms", "service show blue")
	g.note("lb1 has lost a key of green, and calls /frontends web.")
	g.followSettings("lb1", map[string]setting.State{"green/idle-timeout": {Value: "2h", Source: setting.FromRegistry, Kept: true}})
	web := g.report("lb1", "/frontends")
	web.Service = "web"
	g.follow(web)
	g.both("service set blue --sticky none --response-timeout 300s --fail-open=false")
	g.run("service set frontends --sticky cookie", "service set blue --like gren", "service set red --like green")
	g.note("Somebody has written invalid keys.")
	g.set(setting.Key("green", setting.Balance), "random")
	g.set(setting.Key("green", "color"), "red")
	g.set(setting.Key("green", "\u202ex"), "red")
	g.both("service show green")
	g.run("service set blue --like green", "service unset green sticky stiky", "service unset green color")
	g.run("service set green --like blue --sticky cookie", "get "+setting.Key("green", setting.IdleTimeout))
	g.note("The second key cannot be written.")
	g.set(setting.Key("blue", setting.RetryOn)+"/x", "1")
	g.run("service set blue --protocol h2c --retry-on none")
	g.run("__complete service show b", "__complete service set blue --protocol=", "__complete service unset blue sticky s")
}

func goldenServiceWait(t *testing.T) {
	t.Helper()
	g := newGolden(t, node.Config{})
	g.followSettings("lb1", nil)
	g.followSettings("lb2", map[string]setting.State{"blue/balance": {Value: setting.LeastConn, Source: setting.FromYAML}})
	g.run("service set blue --balance source", "service set blue --balance source --wait 1h", "service set blue --sticky cookie --wait 1h")
	g.run("service show blue", "service unset blue balance --wait 1h", "service set gren --sticky cookie --wait 1h")
	g.note("One host fails the check, and then both do.")
	blue := g.report("lb1", "/services/blue", web1Up, web2Up)
	blue.Failing = addrPorts("10.0.1.1:80")
	g.publish(blue)
	g.run("service set blue --http-check /a --wait 1h")
	blue.CheckFailed = addrPorts("10.0.1.2:80")
	g.publish(blue)
	g.run("service set blue --http-check /b --wait 1h", "service set blue --http-check /b --wait 1s")
	g.note("Three older ones have green: a member, an nginx that is not enrolled, and a feed.")
	g.follow(g.report("old1", "/services/green"))
	nginx := g.report("old2", "/services/green")
	nginx.Kind = "nginx"
	nginx.Config = "/etc/nginx/upstreams.conf"
	nginx.Member = ""
	g.publish(nginx)
	feed := route.Report{Name: "old3", Kind: reports.KindFeed, Services: []string{"green"}}
	g.set(reports.Routes.Key(dirs.Reports, feed.Header), feed.Text())
	g.run("service set green --sticky cookie --response-timeout 5m --http-check /up", "service set green --balance source --wait 1h")
	g.run("service unset green balance --wait 1h", "service set blue --sticky cookie --wait 1h")
	g.note("lb3 is silent, and so is an older one with blue.")
	g.changeMember("lb3", func(m *reports.Member) { m.Settings = true })
	g.enroll(g.report("old4", "/services/blue"))
	g.run("service set blue --sticky cookie --wait 1500ms")
	g.note("lb3 vanishes.")
	follow := g.afterWrite
	g.afterWrite = func() {
		nodetest.Remove(t, g.client, reports.Member{Name: "lb3", ID: goldenMember}.Key(dirs.Reports))
		g.afterWrite = follow
	}
	g.run("service set blue --sticky cookie --wait 1500ms")
	g.note("Somebody else writes the same setting.")
	g.afterWrite = func() { g.set(setting.Key("blue", setting.IdleTimeout), "3h") }
	g.run("service set blue --idle-timeout 2h --wait 1h")
}

func goldenServiceSwitch(t *testing.T) {
	t.Helper()
	g, routes := newGoldenSides(t)
	routes.Direct = []string{"blue"}
	routes.Limits = route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}}
	g.route(routes)
	own := map[string]setting.State{}
	g.followSettings("lb1", own)
	g.note("A rollback must not suggest only the command that wipes the good side.")
	g.set(route.Name("z.test").Key(), "green")
	g.run("service set blue --sticky cookie", "route set z.test blue", "service unset blue sticky")
	g.note("A value that equals the default is no difference.")
	g.run("service set blue --balance roundrobin", "route set a.test green", "route set a.test blue")
	g.note("A first route may lead to another application.")
	g.run("service set green --protocol h2c", "route set b.test green")
	g.note("Blue, the default backend, has a timeout in lbsync.yaml.")
	own["blue/response-timeout"] = setting.State{Value: "5m", Source: setting.FromYAML}
	g.run("service set blue --sticky cookie", "route set c.test green --json", "route set d.test blue=10 green=90")
	g.run("route set a.test blue=90 green=10", "route set *.b.test green", "route set x.b.test blue")
	g.note("The end of a canary, a repetition and a new path get no warning.")
	g.run("route set a.test blue", "route set c.test green", "route set a.test/api green")
	g.run("service set green --like blue")
	g.note("The report is from before the copy.")
	g.afterWrite = nil
	g.run("service set green --like blue --response-timeout 5m", "route set a.test green")
}

func TestServiceStillLists(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/web/fe1", "10.0.1.1:80")
	for _, rest := range []string{"", "list", "ls --json", "--json list", "-o json", "--report set --timeout 9 ls"} {
		want := f.want("services "+rest, 0, "/web")
		f.want("service "+rest, 0, want)
		f.want("svc "+rest, 0, want)
	}
}

func TestSettingsIgnoreTheEnvironment(t *testing.T) {
	t.Parallel()
	args := []string{"service", "set", "web", "--sticky", "cookie", "--endpoints", newFleet(t).url}
	got := runCommand(t.Context(), testEnv(args, "ROLLCALL_IDLE_TIMEOUT=5s", "ROLLCALL_FAIL_OPEN=maybe", "ROLLCALL_LIKE=api"))
	if got.code != 0 || !strings.HasPrefix(got.stdout, "web: sticky cookie\nTo undo") || strings.Contains(got.stderr, "ROLLCALL") {
		t.Errorf("%+v", got)
	}
}
