package haproxy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/traffic"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
)

// An outlierRig is HAProxy under load with three hosts, of which the first can be broken.
type outlierRig struct {
	*liveRig
	addrs, values []string
	fault         atomic.Pointer[http.HandlerFunc]
	first, all    atomic.Int64 // requests, counted at the hosts
	// isKilled keeps the driver's polls from reaching HAProxy.
	isKilled atomic.Bool
	stop     func()
}

func answerWith(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

func newOutlierRig(t *testing.T, balancing config.Balancing, weight int) *outlierRig {
	t.Helper()
	r := &outlierRig{}
	for i := range 3 {
		addr := lbtest.Serve(t, fmt.Sprintf("127.0.0.%d:%s", i+2, lbtest.FreePort(t)), func(w http.ResponseWriter, req *http.Request) {
			r.all.Add(1)
			if i > 0 {
				return
			}
			r.first.Add(1)
			if fault := r.fault.Load(); fault != nil {
				(*fault)(w, req)
			}
		})
		r.addrs = append(r.addrs, addr)
		r.values = append(r.values, weighted(addr, weight))
	}
	r.liveRig = newPoolsRig(t, "timeout check 30s", balancing, r.values...)
	r.driver.conf.OutlierDetection = true
	r.driver.outliers.runtime = through(r.driver.runtime, func(next haproxyapi.Sender) haproxyapi.Sender {
		return senderFunc(func(ctx context.Context, command string, more ...string) (string, error) {
			if r.isKilled.Load() {
				return "", errors.New("killed")
			}
			return next.Send(ctx, command, more...)
		})
	})
	r.mustBring(t, r.values...)
	r.stop = r.keepServing(t)
	lbtest.StartLoad(t, r.port, 120, func(c *http.Client) { c.Timeout = 2 * time.Second })
	return r
}

func weighted(addr string, weight int) string {
	return fmt.Sprintf(`{"addr":%q,"weight":%d}`, addr, weight)
}

// percent returns the first host's part of the next requests.
func (r *outlierRig) percent(t *testing.T) int64 {
	t.Helper()
	first := r.first.Load()
	all := r.all.Load()
	lbtest.Eventually(t, waitLimit, "requests arrive", func() bool { return r.all.Load() >= all+100 })
	return 100 * (r.first.Load() - first) / (r.all.Load() - all)
}

func (r *outlierRig) awaitPercent(t *testing.T, least, most int64) {
	t.Helper()
	lbtest.Eventually(t, 2*waitLimit, fmt.Sprintf("the first host gets %d to %d %% of the requests", least, most), func() bool {
		percent := r.percent(t)
		return least <= percent && percent <= most
	})
}

// breakFirst returns when the first host is a named outlier with a reserve.
func (r *outlierRig) breakFirst(t *testing.T, fault http.HandlerFunc, want traffic.Symptom) {
	t.Helper()
	r.fault.Store(&fault)
	r.awaitPercent(t, 0, 5)
	lbtest.Eventually(t, 2*waitLimit, "it is named, and has a reserve", func() bool {
		r.wantNoDrift(t)
		return r.symptom(t) == want && r.weights(t)["reserve"] > 0
	})
}

func (r *outlierRig) symptom(t *testing.T) traffic.Symptom {
	t.Helper()
	reading, err := r.driver.ReadTraffic(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range reading.Backends["frontends"].Servers {
		if s.Addr.String() == r.addrs[0] {
			return s.Outlier
		}
	}
	return ""
}

// weights returns those of the servers that are not in maintenance, by address.
func (r *outlierRig) weights(t *testing.T) map[string]int {
	t.Helper()
	worker, err := r.readWorker(t)
	if err != nil {
		t.Fatal(err)
	}
	weights := map[string]int{}
	for name, s := range worker.backends["frontends"] {
		switch {
		case s.maint:
		case isReserve(name):
			weights["reserve"] = s.weight
		default:
			weights[s.addr.String()] = s.weight
		}
	}
	return weights
}

func (r *outlierRig) hasWeights(t *testing.T, first, others int) bool {
	t.Helper()
	return maps.Equal(r.weights(t), map[string]int{r.addrs[0]: first, r.addrs[1]: others, r.addrs[2]: others})
}

func (r *outlierRig) wantNoDrift(t *testing.T) {
	t.Helper()
	if result := r.mustBring(t, r.values...); result.Commands > 0 || len(result.Servers) != len(r.addrs) {
		t.Fatalf("Sync sent %d commands, and reports %+v", result.Commands, result.Servers)
	}
}

func TestOutlierGetsFewRequestsUntilItRecovers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		balancing config.Balancing
		weight    int
		fault     http.HandlerFunc
		symptom   traffic.Symptom
	}{
		"errors at weight 1": {config.Balancing{}, 1, answerWith(500), traffic.Errors},
		"retried errors":     {config.Balancing{RetryOn: retryOnUnavailable}, 100, answerWith(503), traffic.Errors},
		"no response": {
			config.Balancing{Cookie: "s"}, 100, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, traffic.Errors,
		},
		"a hang": {config.Balancing{}, 100, func(http.ResponseWriter, *http.Request) { time.Sleep(3 * time.Second) }, traffic.Delays},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newOutlierRig(t, c.balancing, c.weight)
			r.awaitPercent(t, 28, 38)
			r.breakFirst(t, c.fault, c.symptom)
			r.fault.Store(nil)
			lbtest.Eventually(t, 2*waitLimit, "all weights are back", func() bool {
				r.wantNoDrift(t)
				return r.hasWeights(t, c.weight, c.weight) && r.symptom(t) == ""
			})
		})
	}
}

func TestOutlierObeysTheOperator(t *testing.T) {
	t.Parallel()
	r := newOutlierRig(t, config.Balancing{}, 100)
	r.breakFirst(t, answerWith(500), traffic.Errors)

	r.values[0] = weighted(r.addrs[0], 0)
	result := r.mustBring(t, r.values...)
	r.fault.Store(nil)
	if len(result.Servers) != 3 || result.Servers[0].State != pool.Drain || r.weights(t)["reserve"] != 0 {
		t.Fatalf("after a drain: %+v, weights %v", result.Servers, r.weights(t))
	}
	r.percent(t)
	if r.percent(t) != 0 || r.weights(t)[r.addrs[0]] != 0 {
		t.Fatalf("the drained host gets requests: %v", r.weights(t))
	}

	r.values[0] = weighted(r.addrs[0], 100)
	r.mustBring(t, r.values...)
	r.breakFirst(t, answerWith(500), traffic.Errors)
	r.values[0] = weighted(r.addrs[0], 50)
	r.mustBring(t, r.values...)
	r.reloadAsOperator(t)
	r.awaitPercent(t, 0, 5)

	off := false
	if err := r.driver.setServices(r.conf.Services, map[string]config.Service{"frontends": {OutlierDetection: &off}}); err != nil {
		t.Fatal(err)
	}
	r.wantNoDrift(t)
	lbtest.Eventually(t, waitLimit, "it has the operator's weight", func() bool { return r.hasWeights(t, 50, 100) })
}

func TestOutlierOutlivesLbsync(t *testing.T) {
	t.Parallel()
	t.Run("a stop", func(t *testing.T) {
		t.Parallel()
		r := newOutlierRig(t, config.Balancing{}, 2)
		r.breakFirst(t, answerWith(500), traffic.Errors)
		r.stop()
		if !r.hasWeights(t, 2, 2) {
			t.Errorf("weights %v", r.weights(t))
		}
	})
	t.Run("a kill", func(t *testing.T) {
		t.Parallel()
		r := newOutlierRig(t, config.Balancing{Cookie: "s"}, 100)
		r.breakFirst(t, answerWith(500), traffic.Errors)
		r.isKilled.Store(true)
		r.stop()
		r.fault.Store(nil)
		r.awaitPercent(t, 28, 38)

		r.driver = r.newDriver(t)
		r.mustBring(t, r.values...)
		if !r.hasWeights(t, 100, 100) {
			t.Errorf("weights after the next start: %v", r.weights(t))
		}
	})
}

func TestWeightIsRestoredAfterALostCommand(t *testing.T) {
	t.Parallel()
	b := weighedBackend{name: "web", servers: map[string]*weighedServer{"a": {line: &serverLine{name: "a", weight: 100}, given: 1}}}
	for i, step := range []struct {
		read int
		want string
	}{{1, "set server web/a weight 100"}, {1, "set server web/a weight 100"}, {100, ""}, {1, ""}} { // The last one is the operator's.
		commands := b.corrections(&backendReading{servers: map[string]serverReading{"a": {weight: step.read}}})
		if strings.Join(commands, "; ") != step.want || b.isAltered != (step.want != "") {
			t.Errorf("reading %d: %q, altered: %v", i, commands, b.isAltered)
		}
	}
}

func TestHoldReserve(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status string
		weight int
		want   string
	}{
		{"DOWN", 99, ""},
		{"DOWN 1/20", 99, "health down"},
		{"UP", 50, "health down, weight 50"},
		{"DOWN", 0, "state maint"},
		{"MAINT", 50, ""},
	} {
		commands := holdReserve(ref{"web", "a"}, serverReading{status: c.status, weight: 99}, c.weight)
		if got := strings.ReplaceAll(strings.Join(commands, ", "), "set server web/a.reserve ", ""); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestReadingsHaveABudget(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		backends, servers int
		rate              float64
		// least is how often a small and busy backend beside them is read in a second.
		least int
	}{
		"one large":  {1, 2000, 1000, 12},
		"many busy":  {200, 10, 1000, 0},
		"many quiet": {200, 10, 0.1, 2},
	} {
		const seconds = 50
		began := time.Now()
		k := newOutlierKeeper(nil)
		small := &weighedBackend{id: 1, isOn: true, lines: make([]*serverLine, 4), rate: 100, activeAt: began}
		k.backends["small"] = small
		k.backends["idle"] = &weighedBackend{id: 2, isOn: true}
		for i := range c.backends {
			k.backends[strconv.Itoa(i)] = &weighedBackend{id: 3, isOn: true, lines: make([]*serverLine, c.servers), rate: c.rate, activeAt: began}
		}
		reads := map[string]int{}
		for now := began; now.Sub(began) < seconds*time.Second; {
			var due []string
			due, now = k.takeDue(now)
			for _, query := range due {
				reads[strings.Fields(query)[2]]++
			}
		}
		rows := reads["1"]*(4+commandRows) + reads["3"]*(c.servers+commandRows)
		if rows > seconds*(evenRows+extraRows) || reads["1"] < seconds*c.least || reads["2"] > 0 || reads["3"] < 9*c.backends {
			t.Errorf("%s: %d rows, readings by id %v", name, rows, reads)
		}
	}
}
