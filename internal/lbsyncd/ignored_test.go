package lbsyncd

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// A flood of directories fills neither the log nor the status, and a second listing logs nothing.
func TestIgnoredIsBounded(t *testing.T) {
	t.Parallel()
	for format, want := range map[string]string{"Job%d/1": "invalid service name", "job%d/1": "service limit reached (5000 per prefix)"} {
		var log strings.Builder
		g := ignored{log: slog.New(slog.NewTextHandler(&log, nil))}
		g.use(&config.Config{}, nil)
		var entries []pool.Entry
		for i := range 10 * maxIgnored {
			entries = append(entries, pool.Entry{Key: fmt.Sprintf(format, i)})
		}
		for range 2 {
			g.see("/s", entries, true, func(string) bool { return false })
		}
		if lines := strings.Count(log.String(), "level=WARN"); lines != maxIgnored+1 || strings.Count(log.String(), want) != maxIgnored {
			t.Errorf("%d warnings, want %q in each: %.200s", lines, want, &log)
		}
		if got := len(g.status()); got != maxIgnored {
			t.Errorf("the status has %d", got)
		}
	}
}
