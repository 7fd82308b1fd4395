package wait_test

import (
	"testing"
	"testing/synctest"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/applied"
	"rollcall/lbsync/lbtest"
)

const onLoopback = `{"addr":"10.0.1.1:80","loopback":"127.0.0.1"}`

// reportOtherMachine writes the report of a load balancer that serves a host on its own loopback.
func (s *site) reportOtherMachine(rejected map[string]pool.Reason) {
	s.t.Helper()
	r := reports.Report{Version: 1, Complete: true, Name: "lb2", Config: "/a.cfg", Prefix: "/web", Rejected: rejected}
	r.Hosts = append(r.Hosts, lbtest.HostReport(s.t, "fe2 127.0.0.1:80 up 3 other"))
	s.set("/r/web/lb2.1", r.Text())
}

// The same address on another machine's loopback is another host, also when the entry has gone during the wait.
func TestDrainOnLoopback(t *testing.T) {
	t.Parallel()
	inSite(t, func(s *site) {
		s.set(key, onLoopback)
		s.drain()
		s.reportOtherMachine(map[string]pool.Reason{"fe1": pool.ReasonLoopback})
		s.report("fe1 127.0.0.1:80 drain 1 " + onLoopback)
		result := s.wait(applied.Options{Gone: true})
		s.want(result(), "", "")
		s.remove(key)
		s.reportOtherMachine(nil)
		synctest.Wait()
		s.report()
		s.want(result(), "met", "")
	})
}

func TestWaitForHostOnLoopbackNeedsItsOwnBalancer(t *testing.T) {
	t.Parallel()
	inSite(t, func(s *site) {
		s.set(key, onLoopback)
		s.remove(member.Key("/r"))
		s.reportOtherMachine(map[string]pool.Reason{"fe1": pool.ReasonLoopback})
		result := s.wait(applied.Options{Healthy: true})
		s.want(result(), "", "")
		s.want(result(), "failed", "no load balancer runs on its machine")
	})
}
