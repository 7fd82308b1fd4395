package lbsync

import (
	"testing"
	"time"
)

func TestLoadingWaitsLongerForCertificates(t *testing.T) {
	for _, c := range []struct {
		overdue            time.Duration
		isInstalling, want bool
	}{
		{time.Second, false, true},
		{time.Second, true, false},
		{time.Second + certificatesGrace, true, true},
	} {
		l := &loading{deadline: time.Now().Add(-c.overdue)}
		l.setInstalling(c.isInstalling)
		if got := l.check(func() ([]string, bool) { return nil, false }, func() bool { return false }); got != c.want {
			t.Errorf("%+v: done: %t", c, got)
		}
	}
}
