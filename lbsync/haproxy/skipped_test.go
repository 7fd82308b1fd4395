package haproxy

import (
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"testing"

	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// The other servers leave for one request in the middle of a cycle of 3,072.
func TestNoServerIsSkipped(t *testing.T) {
	t.Parallel()
	var values []string
	for i := range 3 {
		addr := lbtest.Serve(t, "127.0.0."+strconv.Itoa(i+2)+":"+lbtest.FreePort(t), func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, strconv.Itoa(i))
		})
		values = append(values, weighted(addr, 64))
	}
	r := newPoolsRig(t, "timeout check 30s", config.Balancing{}, values...)
	r.driver.conf.OutlierDetection = true
	r.mustBring(t, values...)
	backend := r.driver.outliers.backends["frontends"]
	setOthers := func(weight int) {
		for _, line := range backend.lines[1:] {
			r.tell(t, setWeight(ref{"frontends", line.name}, weight))
		}
	}
	lbtest.Answers(t.Context(), r.port, 1100)
	setOthers(0)
	lbtest.Answers(t.Context(), r.port, 1)
	setOthers(64)

	var answers map[string]int
	for range 4 {
		err := r.driver.outliers.poll(t.Context(), slog.New(slog.DiscardHandler), []string{backend.query()})
		if err != nil {
			t.Fatal(err)
		}
		answers = lbtest.Answers(t.Context(), r.port, 45)
	}
	if min(answers["0"], answers["1"], answers["2"]) < 10 {
		t.Errorf("answers by host: %v", answers)
	}
}
