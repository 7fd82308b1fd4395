package lbsync_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// While lbsync's disk is frozen, hosts and routes still change, also after a new service and a reload of lbsync, which both need a file.
func TestStalledDisk(t *testing.T) {
	t.Parallel()
	s := newRoutedHAProxy(t, "blue", "green")
	s.Daemon.Kill(t)
	disk := testenv.NewDisk(t, s.Path)
	s.Start(t)
	log, logger := lbtest.NewLog(t)
	supervisor, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: s.File("lbsync.yaml"), Log: logger})
	if err != nil {
		t.Fatal(err)
	}
	reload := make(chan os.Signal, 1)
	stop := runSupervisor(t, supervisor, reload)
	await := func(what string, holds func() bool) { t.Helper(); lbtest.Eventually(t, waitLimit, what, holds) }
	isReady := func() bool {
		answer := httptest.NewRecorder()
		lbsyncd.Handler(supervisor, "").ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/readyz", nil))
		return answer.Code == http.StatusOK
	}
	replaceHost := func(previous, name string) *lbtest.Backend {
		t.Helper()
		host := lbtest.NewBackend(t, name, "127.0.0.2")
		nodetest.Set(t, s.client, "/services/green/"+name, host.Addr)
		nodetest.Remove(t, s.client, "/services/green/"+previous)
		await("only "+name+" gets requests", func() bool {
			for range 3 {
				if s.Get(t.Context(), "a.test/") != name {
					return false
				}
			}
			return true
		})
		return host
	}
	s.shift(t, "blue")
	await("lbsync is ready", isReady)

	thaw := disk.Freeze(t)
	await("the stall shows without a change", func() bool {
		return !isReady() && log.Has("disk stalled") && strings.Contains(supervisor.Status().Targets[0].Error, "the disk is not responding")
	})
	routetest.Set(t, s.client, "a.test", "green")
	replaceHost("one", "two")
	routetest.AddHost(t, s.client, "new", "one")
	routetest.Set(t, s.client, "b.test", "new")
	previous := supervisor.Syncer()
	reload <- syscall.SIGHUP
	await("lbsync is reloaded", func() bool { return supervisor.Syncer() != previous })
	last := replaceHost("two", "three")
	if isReady() {
		t.Error("lbsync is ready while its disk is frozen")
	}

	thaw()
	s.Await(t, "b.test/", "new")
	await("the files have followed", func() bool {
		pools, _ := os.ReadFile(s.File("pools.cfg"))
		routes, _ := os.ReadFile(s.File("routes.map"))
		names, _ := os.ReadFile(s.File("state/services.json"))
		return isReady() && strings.Contains(string(pools), last.Addr) && !strings.Contains(string(routes), "blue") && strings.Contains(string(names), "new")
	})

	thaw = disk.Freeze(t) // A disk that responds again while lbsync stops gets the last change.
	last = replaceHost("three", "four")
	await("the write is overdue", func() bool { return !isReady() })
	time.AfterFunc(time.Second, thaw)
	stop()
	if pools, _ := os.ReadFile(s.File("pools.cfg")); !strings.Contains(string(pools), last.Addr) {
		t.Errorf("after the stop, the file lacks %s:\n%s", last.Addr, pools)
	}
}
