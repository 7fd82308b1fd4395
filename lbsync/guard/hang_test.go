package guard

import (
	"net/netip"
	"testing"
	"time"

	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
)

// count has the load balancer count the progress of the first hosts.
func (r *run) count(progress ...traffic.Progress) {
	r.t.Helper()
	hosts := map[netip.AddrPort]traffic.Progress{}
	for i, p := range progress {
		hosts[hostAddr(i+1)] = p
	}
	r.g.SetProgress(hosts)
	r.respond()
}

// The checks of the first two hosts time out.
func TestHungHosts(t *testing.T) {
	const hung, pausing, progressing = traffic.Hung, traffic.Pausing, traffic.Progressing
	for name, tt := range map[string]struct {
		backend       Backend
		failOpen      FailOpen
		size          int
		cause         string
		first, second traffic.Progress
		serve         string
		readiness     route.Readiness
	}{
		"busy, with a fallback":   {Backend{Fallback: true}, 0, 2, stalls, pausing, pausing, "12", route.Busy},
		"busy for over a minute":  {Backend{Fallback: true}, 0, 2, hangs, progressing, pausing, "12", route.Busy},
		"hung, with a fallback":   {Backend{Fallback: true, Sticky: true}, 0, 2, stalls, hung, hung, "", route.Unready},
		"hung, with a sorry page": {Backend{Strict: true}, 0, 2, stalls, hung, hung, "", route.Unready},
		"hung, with a third host": {Backend{}, 0, 3, stalls, hung, hung, "3", route.Passed},
		"hung, with nothing else": {Backend{}, 0, 2, stalls, hung, hung, "12", route.Unready},
		"slow, then hung":         {Backend{}, 0, 2, lags, hung, hung, "12", route.Unready},
		"never failing open":      {Backend{}, FailOpenOff, 2, stalls, hung, hung, "12", route.Unready},
		"the agents give up too":  {Backend{}, FailOpenOff, 2, hangs, hung, hung, "", route.Unready},
		"one verdict comes first": {Backend{}, 0, 2, stalls, hung, pausing, "12", route.Busy},
		"one hangs, one is busy":  {Backend{}, 0, 2, stalls, hung, progressing, "2", route.Busy},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRun(t, func(p *Policy) { p.FailOpen = tt.failOpen })
			r.g.SetBackend(tt.backend)
			r.list(span(1, tt.size)...)
			r.pass(time.Second)
			r.report(stalls, 1, 2)
			r.now = r.now.Add(15 * time.Second)
			r.count(tt.first, tt.second)
			r.report(tt.cause, 1, 2)
			r.serve("after the verdict", digits(tt.serve)...)
			r.wantReadiness(tt.readiness)
		})
	}
}

func TestStickyClientsOutlastASharedHang(t *testing.T) {
	r := newRun(t, nil)
	r.g.SetBackend(Backend{Sticky: true})
	r.list(1, 2)
	r.pass(time.Second)
	r.report(stalls, 1, 2)
	r.now = r.now.Add(20 * time.Second)
	r.count(traffic.Hung, traffic.Hung)
	r.report(passes, 1)
	r.serve("the second may be about to recover", 1, 2)
	r.wantReadiness(route.Passed)
	r.now = r.now.Add(shortFault)
	r.respond()
	r.serve("it differs", 1)
}

func TestOnlyTheCheckHangs(t *testing.T) {
	r := newRun(t, nil)
	r.list(1)
	r.report(stalls, 1)
	r.g.SetProgress(map[netip.AddrPort]traffic.Progress{hostAddr(1): traffic.Hung})
	r.decide()
	r.g.Answered(r.now, hostAddr(1), AnswerGood)
	r.wantReadiness(route.FailsOpen)
}
