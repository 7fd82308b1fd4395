package lbsync_test

import (
	"testing"

	"rollcall/internal/model/drain"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// One closed connection must not take the last host out, whatever max_fails says.
func TestNginxKeepsTheLastHostAfterADrain(t *testing.T) {
	t.Parallel()
	for name, b := range map[string]config.Balancing{"imported": {Verbatim: true}, "max_fails": {MaxFails: new(1)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newDrainSite(t, "nginx")
			s.stop()
			s.options = map[string]config.Service{"web": {Balancing: b}}
			s.drain("web/spare", drain.Mark{})
			s.startSyncer(t)
			s.awaitGone(t, s.spare)
			close(s.web.drop)
			s.connect(t, getOf("/hang")).await(t, "HTTP/1.1 502")
			before := s.web.requests.Load()
			answers := lbtest.Answers(t.Context(), s.port, 10)
			if n := s.web.requests.Load() - before; n != 10 {
				t.Errorf("the last host got %d of 10 requests; answers: %v", n, answers)
			}
		})
	}
}
