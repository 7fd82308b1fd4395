package client

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestNowIsTheNodes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ahead, latency time.Duration
		status         int
		want           time.Duration
	}{
		"the same":            {0, 0, http.StatusOK, 0},
		"within the rounding": {time.Second, 0, http.StatusOK, 0},
		"a slow answer":       {0, time.Minute, http.StatusOK, 0},
		"ahead":               {time.Hour, 0, http.StatusOK, time.Hour + time.Second/2},
		"behind":              {-time.Hour, 0, http.StatusNotFound, -time.Hour + time.Second/2},
		"not ready":           {time.Hour, 0, http.StatusServiceUnavailable, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			client := &Client{clock: &clock{}}
			sentAt := time.Now()
			time.Sleep(c.latency)
			header := http.Header{"Date": {sentAt.Add(c.ahead).UTC().Format(http.TimeFormat)}}
			client.clock.note(sentAt, &http.Response{StatusCode: c.status, Header: header})
			time.Sleep(time.Minute)
			if got := time.Until(client.Now()); got != c.want {
				t.Errorf("%s: %v ahead, want %v", name, got, c.want)
			}
		})
	}
}
