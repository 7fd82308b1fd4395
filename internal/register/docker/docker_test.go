package docker

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/register/agent"
)

func TestServiceOfContainer(t *testing.T) {
	t.Parallel()
	for change, want := range map[string]string{
		`{}`:                                 `/shop/{hostname}-web {"addr":"{ip}:32768","instance_id":"{hostname}"} tcp://172.17.0.2:80 <nil>`,
		`{"Labels":{"rollcall.port":"443"}}`: `"172.17.0.2:443"`,
		`{"Labels":{"rollcall.network":"bridge"}}`:                  `"172.17.0.2:80"`,
		`{"Labels":{"rollcall.weight":"5","rollcall.check":"/up"}}`: `"weight":5} http://172.17.0.2:80/up <nil>`,
		`{"NetworkSettings":{"Networks":{"host":{}}}}`:              `"{ip}:80"`,
		`{"Status":"Up 2 minutes (unhealthy)"}`:                     `"check":"the container's health check fails","instance_id":"{hostname}","state":"down"`,
		`{"State":"paused"}`:                                        `"check":"the container is paused","instance_id":"{hostname}","state":"down"`,
		`{"Ports":[]}`:                                              "set the label",
		`{"Labels":{"rollcall.check":"rm -r /"}}`:                   "must be a path",
		`{"Labels":{"rollcall.wieght":"5"}}`:                        "unknown label",
		`{"Labels":{"rollcall.service":""}}`:                        "must be in a directory",
	} {
		var c container
		if err := errors.Join(json.Unmarshal([]byte(listed), &c), json.Unmarshal([]byte(change), &c)); err != nil {
			t.Fatal(err)
		}
		c.health = c.healthInStatus()
		s, err := c.service(newTemplate(agent.Defaults()))
		if got := fmt.Sprintln(s.Key, s.Value, s.Check.Target, err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", change, got, want)
		}
	}
}

// A label overrides the agent's Host header, and the agent's other headers stay.
func TestCheckHostOfContainer(t *testing.T) {
	t.Parallel()
	base := agent.Defaults()
	base.Check.Host = "all.example"
	base.Check.Headers = []string{"A: b"}
	for label, want := range map[string]string{
		"":                     "all.example [A: b] the label rollcall.check_host <nil>",
		"shop.example":         "shop.example [A: b] the label rollcall.check_host <nil>",
		"https://shop.example": "rollcall.check_host: must be a host name",
	} {
		var c container
		if err := json.Unmarshal([]byte(listed), &c); err != nil {
			t.Fatal(err)
		}
		c.Labels["rollcall.check_host"] = label
		s, err := c.service(newTemplate(base))
		if got := fmt.Sprintln(s.Check.Host, s.Check.Headers, s.Check.HostSetting, err); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", label, got, want)
		}
	}
}

// A container leaves with its stop signal, while listings still have it, and not with another signal. It has ended only when it dies.
func TestFollow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeEngine(t, listed)
		f.await(1, 0)
		for _, step := range []struct {
			action                  string
			signal, services, ended int
		}{{"kill", 1, 1, 0}, {"kill", 3, 0, 0}, {"die", 0, 0, 1}, {"start", 0, 1, 0}, {"kill", 15, 0, 0}} {
			f.send(step.action, step.signal)
			f.await(step.services, step.ended)
		}
	})
}

// An agent that stops with its engine still reports the end of the containers.
func TestEngineShutsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeEngine(t, listed)
		f.await(1, 0)
		f.setList("")
		f.stop()
		f.await(1, 0)
		f.send("kill", 15)
		f.await(0, 0)
		f.send("die", 0)
		f.await(0, 1)
	})
}

func TestAgentStopsAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeEngine(t, listed)
		f.await(1, 0)
		f.stop()
		began := time.Now()
		for got := range f.found {
			if len(got.Services) != 1 || len(got.Ended) != 0 {
				t.Errorf("%+v", got)
			}
		}
		if took := time.Since(began); took >= shutdownTimeout/2 {
			t.Errorf("it took %v", took)
		}
	})
}

// A container that has kept its port, as with live-restore, has not ended. One with another port has.
func TestEngineReturns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeEngine(t, listed)
		f.await(1, 0)
		f.events <- ""
		f.await(1, 0)
		f.setList(strings.Replace(listed, "32768", "32770", 1))
		f.events <- ""
		if got := f.await(1, 1).Ended[0].Value; !strings.Contains(got, "32768") {
			t.Errorf("ended: %s", got)
		}
	})
}

// A published port has the lowest weight while its engine restarts, but not for a mere reconnection, and not for good.
func TestWeightWhileEngineIsAway(t *testing.T) {
	t.Parallel()
	unpublished := strings.Replace(listed, `"shop"`, `"shop","rollcall.network":"bridge"`, 1)
	for name, c := range map[string]struct {
		listed      string
		away, light time.Duration
	}{
		"reconnection":    {listed, 0, 0},
		"restart":         {listed, 8*retryPause - time.Millisecond, 8*retryPause - 50*time.Millisecond},
		"stays away":      {listed, time.Hour, maxRestart},
		"its own address": {unpublished, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeEngine(t, c.listed)
			f.await(1, 0)
			for began := time.Now(); time.Since(began) < retryPause; { // The stream is not new.
				f.await(1, 0)
			}
			if c.away > 0 {
				f.container.Store(&mockContainer{isAway: true})
				defer time.AfterFunc(c.away, func() { f.setList(c.listed) }).Stop()
			}
			f.events <- ""
			var light time.Duration
			for isLight, end := false, time.Now().Add(time.Minute); time.Now().Before(end); {
				began, wasLight := time.Now(), isLight
				select {
				case got := <-f.found:
					isLight = strings.Contains(got.Services[0].Value, `"weight":1}`)
				case <-time.After(time.Until(end)):
				}
				if wasLight {
					light += time.Since(began)
				}
			}
			if light != c.light {
				t.Errorf("%s: weight 1 for %v, want %v", name, light, c.light)
			}
		})
	}
}

func TestStoppedBeforeAgentStarts(t *testing.T) {
	t.Parallel()
	got := newFakeEngine(t, strings.Replace(listed, "running", "exited", 1)).await(0, 0).Inherited
	if len(got) != 1 || got[0].Key != "/shop/{hostname}-web" || got[0].Value != "" {
		t.Errorf("%+v", got)
	}
}

// A container with a wrong label is a fault until it is replaced.
func TestWrongLabelIsFault(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeEngine(t, strings.Replace(listed, `"Labels":{`, `"Labels":{"rollcall.wieght":"5",`, 1))
		defer f.stop()
		<-f.found
		if got := fmt.Sprint(f.faults.Lines(faults.Kinds()...)); !strings.Contains(got, "config labels: container 1: ") {
			t.Errorf("faults: %s", got)
		}
		f.setList(listed)
		f.send("start", 0)
		for len((<-f.found).Services) == 0 {
			continue
		}
		if got := f.faults.Lines(faults.Kinds()...); got != nil {
			t.Errorf("faults: %s", got)
		}
	})
}

func TestAPIVersion(t *testing.T) {
	t.Parallel()
	for p, want := range map[product]string{
		docker20: "1.41", docker28: "1.44", podman4: "1.44",
		{oldest: "1.44", newest: "1.52"}:                                    "1.44", // Docker 29
		{oldest: "1.50", newest: "1.60"}:                                    "",
		{oldest: "1.12", newest: "1.39"}:                                    "",
		{oldest: "1.24", newest: "1.51", allowed: "^/(events|containers/)"}: "",
	} {
		f := p.start(t, mockContainer{listed: listed})
		if f.await(1, 0); f.version.Load() != want {
			t.Errorf("%+v: version %q, want %q", p, f.version.Load(), want)
		}
	}
}

func inState(state string) string { return strings.Replace(listed, "running", state, 1) }

// Docker sends these events before its listings show them.
func TestListingLagsBehindEvent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeEngine(t, listed)
		f.staysIn("up")
		for _, step := range []struct{ action, state, before, after string }{{"pause", "paused", "up", "down"}, {"unpause", "running", "down", "up"}} {
			f.send(step.action, 0)
			f.staysIn(step.before)
			f.setList(inState(step.state))
			f.awaitState(step.after)
		}
	})
}

// Docker 28 resets the health of containers that live-restore has kept running.
func TestHealthAfterEngineRestart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		health, before string
		restarts       bool
		after          string
	}{
		"healthy":   {healthy, "up", false, "up"},
		"unhealthy": {unhealthy, "down", false, "down"},
		"starting":  {starting, "out", false, "out"},
		"restarted": {healthy, "up", true, "out"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := docker28.start(t, mockContainer{listed: inState("exited")})
				f.awaitState("out")
				started := time.Now()
				f.container.Store(&mockContainer{listed: listed, health: c.health, started: started})
				f.send("start", 0)
				f.awaitState(c.before)
				if f.staysIn(c.before); c.restarts {
					started = time.Now()
				}
				f.container.Store(&mockContainer{listed: listed, health: starting, started: started})
				if f.events <- ""; c.restarts {
					f.awaitState(c.after)
				}
				f.staysIn(c.after)
			})
		})
	}
}

// An agent that has restarted with Docker leaves it to the registry whether a container was healthy.
func TestHealthAfterAgentRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		started := time.Now().Add(-time.Hour)
		f := docker28.start(t, mockContainer{listed: listed, health: starting, started: started})
		if got := f.awaitState("resumed").Services[0].ResumesSince; !got.Equal(started) {
			t.Errorf("started at %v, want %v", got, started)
		}
		f.container.Store(&mockContainer{listed: listed, health: healthy})
		f.send("health_status: healthy", 0)
		f.awaitState("up")
	})
}

// Podman shows the health in no listing, and sends no event when a container begins to stop.
func TestPodman(t *testing.T) {
	t.Parallel()
	for _, p := range []product{podman4, podman5} {
		t.Run(p.podman, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := p.start(t, mockContainer{listed: inState("created")})
				f.awaitState("out")
				started := time.Now()
				for _, step := range []struct {
					state, health, want string
					isChange            bool
				}{
					{"running", starting, "out", false},
					{"running", healthy, "up", true},
					{"running", unhealthy, "down", true},
					{"running", reset, "down", false},
					{"running", healthy, "up", true},
					{"paused", healthy, "down", true},
					{"running", reset, "up", true},
					{"stopping", healthy, "out", true},
				} {
					f.container.Store(&mockContainer{listed: inState(step.state), health: step.health, started: started})
					if step.isChange {
						f.awaitState(step.want)
					} else {
						f.staysIn(step.want)
					}
				}
				f.stop() // It waits for the end of the container.
				f.staysIn("out")
				f.send("die", 0)
				f.await(0, 1)
			})
		})
	}
}
