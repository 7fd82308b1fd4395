package wait_test

import (
	"errors"
	"io"
	"net/http"
	"net/netip"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/internal/ops/drains"
	"rollcall/internal/server/direct"
	"rollcall/lbsync/applied"
	"rollcall/lbsync/lbtest"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

const (
	key, value = "/web/fe1", "10.0.1.1:80"
	up, idle   = "fe1 10.0.1.1:80 up 0 " + value, "fe1 10.0.1.1:80 drain 0 " + value
)

var member = reports.Member{ID: "0a1b2c3d", Name: "lb1", Config: "/a.cfg", Prefixes: []string{"/web"}}

// A site is a registry with one host and one member, whose reports the test writes.
type site struct {
	*client.Client
	t        *testing.T
	readOnly atomic.Bool // refuses questions
	full     atomic.Bool // has no room for questions
	down     atomic.Bool // refuses all but watches
}

func inSite(t *testing.T, test func(*site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s, api := &site{t: t}, httpapi.New(registry.New(registry.Options{}), httpapi.Options{})
		handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if s.down.Load() && !r.URL.Query().Has("wait") {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			if s.readOnly.Load() && strings.Contains(r.URL.Path, "~") {
				httpapi.Unauthorized(w, errors.New("no rule"), 0)
				return
			}
			if s.full.Load() && strings.Contains(r.URL.Path, "~") {
				http.Error(w, `{"errorCode":120,"message":"Limit reached"}`, http.StatusForbidden)
				return
			}
			api.ServeHTTP(w, r)
		})
		var err error
		if s.Client, err = client.New([]string{"http://node"}, client.Options{Transport: &direct.Transport{Handler: handler}}); err != nil {
			t.Fatal(err)
		}
		s.set(key, value)
		s.set(member.Key("/r"), member.Text())
		test(s)
	})
}

func (s *site) set(key, value string) {
	s.t.Helper()
	if _, err := s.Set(s.t.Context(), key, value, client.SetOptions{}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) remove(key string) {
	s.t.Helper()
	if _, err := s.Delete(s.t.Context(), key, client.DeleteOptions{}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) drain() {
	s.t.Helper()
	if _, err := drain.Set(s.t.Context(), s.Client, key, drain.Mark{}, 0); err != nil {
		s.t.Fatal(err)
	}
}

// report confirms the marks and questions that there are now, and returns how many of them are questions.
func (s *site) report(lines ...string) (questions int) {
	s.t.Helper()
	r := reports.Report{Version: 1, Complete: true, Member: member.ID, Name: member.Name, Config: member.Config, Prefix: "/web"}
	for _, line := range lines {
		r.Hosts = append(r.Hosts, lbtest.HostReport(s.t, line))
	}
	if resp, err := s.Get(s.t.Context(), drain.Key("/web"), client.GetOptions{}); err == nil {
		for _, n := range resp.Node.Nodes {
			_, id, isQuestion := drain.ParseQuestion(path.Base(n.Key))
			if isQuestion {
				questions++
			} else {
				id = drain.Parse(n.Value).ID
			}
			r.Confirmed = append(r.Confirmed, id)
		}
	}
	s.set("/r/web/lb1.1", r.Text())
	return questions
}

// wait starts a wait of a minute. The function lets half a minute pass, and says how it has ended; empty if it continues.
func (s *site) wait(o applied.Options) (result func() string) {
	s.t.Helper()
	o.Key, o.Min, o.Reports, o.Progress = key, 1, "/r", io.Discard
	w, err := applied.New(s.Client, o)
	if err != nil {
		s.t.Fatal(err)
	}
	ended := make(chan string, 1)
	go func() {
		err := w.Wait(s.t.Context(), time.Minute)
		if late, ok := errors.AsType[*wait.Error](err); ok && late.Unknown {
			ended <- "unknown: " + err.Error()
		} else if err != nil {
			ended <- "failed: " + err.Error()
		} else {
			ended <- "met"
		}
	}()
	return func() string {
		select {
		case text := <-ended:
			return text
		case <-time.After(31 * time.Second):
			return ""
		}
	}
}

func (s *site) want(got, begin, part string) {
	s.t.Helper()
	if (got == "") != (begin == "") || !strings.HasPrefix(got, begin) || !strings.Contains(got, part) {
		s.t.Errorf("got %q, want %q with %q", got, begin, part)
	}
}

// Whatever a report from before the change says, and however long it stays, the wait continues until one confirms the change.
func TestEarlierReportIsNoAnswer(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change    func(*site)
		options   applied.Options
		lines     []string
		questions int
	}{
		"drained again": {(*site).drain, applied.Options{Gone: true}, []string{idle}, 1},
		"undrained":     {func(s *site) { s.remove(drain.Key(key)) }, applied.Options{Healthy: true}, []string{up}, 1},
		"removed":       {func(s *site) { s.remove(key) }, applied.Options{Gone: true}, nil, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(s *site) {
				s.drain()
				s.report(tt.lines...)
				tt.change(s)
				result := s.wait(tt.options)
				s.want(result(), "", "")
				if got := s.report(tt.lines...); got != tt.questions {
					s.t.Errorf("%d questions, want %d", got, tt.questions)
				}
				s.want(result(), "met", "")
			})
		})
	}
}

// A node that is cut off from the load balancer still has a drain and its confirmation, although the drain may have ended elsewhere.
func TestConfirmationOfAnEarlierDrainIsNoAnswer(t *testing.T) {
	t.Parallel()
	inSite(t, func(s *site) {
		s.drain()
		s.report(idle)
		result := s.wait(applied.Options{Gone: true})
		s.want(result(), "", "")
		s.want(result(), "unknown", "has not confirmed")
	})
}

// nginx reports once for each reload. The report of the reload that removes a host is the answer, so that no further reload is awaited.
func TestFirstReportAfterTheRemovalEndsADeparture(t *testing.T) {
	t.Parallel()
	inSite(t, func(s *site) {
		const leaving = `{"addr":"10.0.1.1:80","state":"drain"}`
		s.set(key, leaving)
		s.report("fe1 10.0.1.1:80 drain 0 " + leaving)
		w, err := applied.New(s.Client, applied.Options{Key: key, Gone: true, ValueIsUnique: true, Reports: "/r", Progress: io.Discard})
		if err != nil {
			s.t.Fatal(err)
		}
		if err := w.Wait(s.t.Context(), time.Second); err != nil {
			s.t.Fatal(err)
		}
		s.remove(key)
		ended := make(chan error)
		go func() { ended <- w.Wait(s.t.Context(), wait.LingerTime) }()
		time.Sleep(time.Second)
		s.report()
		if err := <-ended; err != nil {
			s.t.Error(err)
		}
	})
}

func TestSilentMember(t *testing.T) {
	t.Parallel()
	for _, gone := range []bool{true, false} {
		inSite(t, func(s *site) {
			if gone {
				s.drain()
			}
			result := s.wait(applied.Options{Gone: gone})
			s.want(result(), "", "")
			s.want(result(), "unknown", `lb1 a.cfg: its lbsync is not reporting; if the load balancer was removed permanently, run "registry balancers --forget lb1.0a1b2c3d"`)
		})
	}
}

// A member that vanishes during a wait still counts, unless it has ended or was forgotten: the registry may have lost it in a restart.
func TestVanishedMember(t *testing.T) {
	t.Parallel()
	for _, isForgotten := range []bool{false, true} {
		inSite(t, func(s *site) {
			s.drain()
			other := reports.Report{Version: 1, Complete: true, Name: "lb2", Config: "/a.cfg", Prefix: "/web", Hosts: []reports.Host{lbtest.HostReport(s.t, idle)}}
			s.set("/r/web/lb2.1", other.Text())
			s.report("fe1 10.0.1.1:80 drain 1 " + value)
			result := s.wait(applied.Options{Gone: true})
			s.want(result(), "", "")
			s.remove("/r/web/lb1.1")
			if !isForgotten {
				s.remove(member.Key("/r"))
				s.want(result(), "unknown", "lb1 a.cfg: it vanished from the registry")
			} else if err := drains.Forget(s.t.Context(), s.Client, member.Key("/r")); err == nil {
				s.want(result(), "met", "")
			} else {
				s.t.Error(err)
			}
		})
	}
}

// After a reload with another prefix, the report on the previous one expires during the wait. The member has not vanished.
func TestMemberChangesItsPrefix(t *testing.T) {
	t.Parallel()
	inSite(t, func(s *site) {
		s.report(up)
		s.drain()
		moved := member
		moved.Prefixes = []string{"/new"}
		moved.Inherited = map[string]map[netip.AddrPort]string{"/new": {netip.MustParseAddrPort(value): "fe1"}}
		s.set(moved.Key("/r"), moved.Text())
		result := s.wait(applied.Options{Gone: true})
		synctest.Wait()
		s.remove("/r/web/lb1.1")
		s.want(result(), "", "")

		moved.Inherited = nil
		s.set(moved.Key("/r"), moved.Text())
		s.want(result(), "met", "")
	})
}

// A caller that may not write still gets an end, by the mark if there is one.
func TestWaitWithoutTheRightToAsk(t *testing.T) {
	t.Parallel()
	inSite(t, func(s *site) {
		s.readOnly.Store(true)
		s.report(up)
		s.want(s.wait(applied.Options{})(), "met", "")
		s.report(idle)
		s.drain()
		result := s.wait(applied.Options{Gone: true})
		s.want(result(), "", "")
		s.report(idle)
		s.want(result(), "met", "")
	})
}

func TestDrainedHostIsGoneInAFullStore(t *testing.T) {
	t.Parallel()
	inSite(t, func(s *site) {
		s.drain()
		s.report(idle)
		s.full.Store(true)
		s.want(s.wait(applied.Options{Gone: true})(), "met", "")
	})
}

// A report of unknown age counts after two seconds. An event during that time does not postpone the check.
func TestEventDoesNotProlongTheWait(t *testing.T) {
	t.Parallel()
	for _, outage := range []bool{false, true} {
		inSite(t, func(s *site) {
			old := reports.Report{Version: 1, Complete: true, Name: "lb2", Config: "/a.cfg", Prefix: "/web"}
			s.remove(member.Key("/r"))
			s.set("/r/web/lb2.1", old.Text())
			s.drain()
			result := s.wait(applied.Options{Gone: true})
			synctest.Wait()
			if outage {
				s.down.Store(true)
				time.Sleep(19 * time.Second)
				s.down.Store(false)
				s.drain()
			}
			began := time.Now()
			time.Sleep(1900 * time.Millisecond)
			s.drain()
			s.want(result(), "met", "")
			if took := time.Since(began); took < 2*time.Second || took > 3*time.Second {
				s.t.Errorf("with outage %v, the wait took %v, want about 2s", outage, took)
			}
		})
	}
}

// Another key with the address is a successor only of a host that has ended, or whose entry is gone.
func TestAddressUnderAnotherKey(t *testing.T) {
	t.Parallel()
	const ended = `{"addr":"10.0.1.1:80","state":"drain","ended":true}`
	for entry, want := range map[string]string{value: "failed", ended: "met"} {
		inSite(t, func(s *site) {
			s.set(key, entry)
			s.set("/web/old", value)
			s.drain()
			s.report(up)
			result := s.wait(applied.Options{Gone: true})
			synctest.Wait()
			s.report("old 10.0.1.1:80 up 0 " + value)
			got := result()
			if got == "" {
				got = result()
			}
			s.want(got, want, "")
		})
	}
}
