package haproxy

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/serving"
)

// at returns what is seen of an address in a backend.
func at(live lbsync.SyncResult, backend, addr string) serving.Server {
	for _, s := range live.Servers {
		if s.Backend == backend && s.Addr == netip.MustParseAddrPort(addr) {
			return s
		}
	}
	return serving.Server{}
}

// Servers that lbsync did not write are reported, too. If HAProxy does not report a server's address, the result says
// that it is incomplete.
func TestAllBackendsAreSeen(t *testing.T) {
	t.Parallel()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	static := "\nbackend static\n    server mine " + one.Addr + "\n    server local unix@/tmp/x.sock\n    server off 0.0.0.0 disabled\n"
	r := newLiveRig(t, func(s string) string { return s + static }, one.Addr, two.Addr)
	r.driver.old.master = patientSender{r.driver.master}
	r.mustBring(t, one.Addr, two.Addr)
	live := r.mustBring(t, two.Addr)
	if got := at(live, "static", one.Addr); got.State != pool.Up || got.Leaving || live.IncompleteReason != "" {
		t.Errorf("%+v of %+v", got, live)
	}
	r.tell(t, "set server static/off state ready")
	if live := r.mustBring(t, two.Addr); !strings.Contains(live.IncompleteReason, "static/off") {
		t.Errorf("a server that sends anywhere: %+v", live)
	}
}

// A server that drains still gets the requests of sticky clients.
func TestStickyClientsOfADrainingServer(t *testing.T) {
	t.Parallel()
	for name, line := range map[string]string{
		"none": "", "cookie": "cookie SRV insert dynamic\n    dynamic-cookie-key x", "table": "stick-table type ip size 1k\n    stick on src",
	} {
		t.Run(name, func(t *testing.T) {
			r := newLiveRig(t, func(s string) string {
				return withLines(s, "balance roundrobin\n    "+line)
			}, "127.0.0.2:1", "127.0.0.3:1")
			live := r.mustBring(t, "127.0.0.2:1", `{"addr":"127.0.0.3:1","state":"drain"}`)
			if got := at(live, "frontends", "127.0.0.3:1"); got.State != pool.Drain || (got.UnwantedTraffic == reports.FromStickyClients) != (line != "") {
				t.Errorf("%+v", got)
			}
		})
	}
}

// If the file has no generation, lbsync changes nothing in HAProxy but still reports its servers.
func TestSeenWithoutAGeneration(t *testing.T) {
	t.Parallel()
	r := newLiveRig(t, func(s string) string {
		return strings.Replace(s, "set-var proc.rollcall_gen str({{.Generation}})", "", 1)
	}, "127.0.0.2:1")
	r.driver.old.master = patientSender{r.driver.master}
	live := r.bring(t, "127.0.0.3:1")
	if got := at(live, "frontends", "127.0.0.2:1"); !live.FileUnknown || got.State != pool.Up || live.IncompleteReason != "" {
		t.Errorf("%+v", live)
	}
	plan, err := r.driver.Plan(t.Context(), r.render(t, "127.0.0.3:1"))
	if err != nil || !plan.Running || !strings.Contains(plan.ReloadReason, "does not set the generation") {
		t.Errorf("%+v, %v", plan, err)
	}
	r.kill(t)
	if live := r.bring(t, "127.0.0.3:1"); live.Servers != nil || !live.Stopped && live.IncompleteReason != reasonNoAnswer {
		t.Errorf("without HAProxy: %+v", live)
	}
}

// An old worker that still has a request at another host may send new requests to a host that was removed after the
// reload, because clients are still connected to the worker.
func TestOldWorkerMaySendMore(t *testing.T) {
	t.Parallel()
	release, slow := slowBackend(t)
	one := lbtest.NewBackend(t, "one", "127.0.0.2")
	r := newLiveRig(t, nil, slow)
	lbtest.StartGet(t, r.port)
	lbtest.Eventually(t, waitLimit, "the request is under way", func() bool {
		return at(r.mustBring(t, slow), "frontends", slow).Sessions == 1
	})
	r.mustBring(t, slow, one.Addr)
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	r.awaitOldWorkers(t, slow)
	live := r.mustBring(t, slow)
	if got := at(live, "frontends", one.Addr); live.OldWorkers != 1 || got.UnwantedTraffic != reports.FromOldWorker || !got.Leaving {
		t.Errorf("%+v", live)
	}
	release()
	lbtest.Eventually(t, waitLimit, "the old worker is gone", func() bool {
		return !at(r.mustBring(t, slow), "frontends", one.Addr).Addr.IsValid()
	})
}

// Without the master's socket, old workers are counted, but their requests are unknown.
func TestOldWorkersWithoutTheMaster(t *testing.T) {
	t.Parallel()
	release, slow := slowBackend(t)
	r := newLiveRig(t, nil, slow)
	lbtest.StartGet(t, r.port)
	lbtest.Eventually(t, waitLimit, "the request is under way", func() bool {
		return at(r.mustBring(t, slow), "frontends", slow).Sessions == 1
	})
	r.conf.MasterSocket = ""
	r.conf.Reload = config.Command{"sh", "-c", fmt.Sprintf("kill -USR2 %d", r.daemon.PID)}
	r.driver = r.newDriver(t)
	if live := r.mustBring(t, slow); live.IncompleteReason != "" || live.OldWorkers != 0 {
		t.Errorf("before the reload: %+v", live)
	}
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	if live := r.mustBring(t, slow); live.OldWorkers != 1 || live.IncompleteReason == "" {
		t.Errorf("with an old worker: %+v", live)
	}
	release()
	lbtest.Eventually(t, waitLimit, "the old worker is gone", func() bool { return r.mustBring(t, slow).IncompleteReason == "" })
}

func TestSiblings(t *testing.T) {
	all := []procs.Process{
		{PID: 1, Name: "init"},
		{PID: 10, Parent: 1, Name: "haproxy", Title: "haproxy -W -f a"},
		{PID: 11, Parent: 10, Name: "haproxy", Title: "haproxy -W -f a"},
		{PID: 12, Parent: 10, Name: "haproxy", Title: "haproxy -sf 11 -W -f a"},
		{PID: 13, Parent: 10, Name: "program"},
		{PID: 20, Parent: 1, Name: "haproxy", Title: "haproxy -D -f b"},
		{PID: 21, Parent: 1, Name: "haproxy", Title: "haproxy -D -f b -sf 20"},
	}
	for pid, want := range map[int]struct {
		n       int
		visible bool
	}{11: {1, true}, 12: {1, true}, 20: {1, true}, 21: {1, true}, 10: {0, true}, 13: {0, false}, 99: {0, false}} {
		if n, visible := siblings(all, pid); visible != want.visible || visible && n != want.n {
			t.Errorf("%d: %d, %v", pid, n, visible)
		}
	}
}
