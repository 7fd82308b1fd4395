package config

import (
	"testing"

	"rollcall/lbsync/guard"
)

func TestFailOpen(t *testing.T) {
	tcp := Balancing{Mode: ModeTCP}
	for name, tt := range map[string]struct {
		service Service
		want    bool
	}{
		"default":          {Service{}, true},
		"tcp":              {Service{Balancing: tcp}, false},
		"tcp and on":       {Service{Balancing: tcp, FailOpen: new(true)}, true},
		"tcp with a share": {Service{Balancing: tcp, MaxUnavailable: new(Percent(0.4))}, true},
		"100%":             {Service{MaxUnavailable: new(Percent(1))}, false},
		"100% and on":      {Service{MaxUnavailable: new(Percent(1)), FailOpen: new(true)}, true},
		"off with a share": {Service{MaxUnavailable: new(Percent(0.4)), FailOpen: new(false)}, false},
	} {
		if got := tt.service.Policy().FailsOpen(guard.Backend{}); got != tt.want {
			t.Errorf("%s: fails open: %t", name, got)
		}
	}
}
