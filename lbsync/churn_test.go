package lbsync_test

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/nginx"
	"rollcall/lbsync/timing"
)

const (
	changePeriod = 200 * time.Millisecond
	// unbatched is the longest delay of a change that waits for min_gap, jitter and quiet alone.
	unbatched = 750 * time.Millisecond
)

// stateBalancer is a balancer whose file has the states of the servers.
type stateBalancer struct{ balancer }

func (b *stateBalancer) Render(pools []pool.Pool) ([]byte, error) {
	var out []byte
	for _, s := range pools[0].Servers {
		out = fmt.Appendf(out, "server %s %s backup=%t weight=%d\n", s.Name(), s.State, s.Backup, s.Weight)
	}
	return out, nil
}

// A churnSite has a balancer with nginx's pace in the time of a synctest bubble. Its hosts are real servers: "steady", "victim" and guests.
type churnSite struct {
	stateBalancer
	registry       lbtest.Registry
	steady, victim net.Listener
	broken         atomic.Bool // whether the victim answers with errors
	guests         []string
	changes        int
}

// churnSettings are parts of lbsync.yaml.
type churnSettings struct {
	reloads config.Pace
	timing  config.Timing
	service config.Service
}

func listenOn(t *testing.T, addr string) net.Listener {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() }) // The test may have closed it.
	return listener
}

// serveOn starts a host, which answers with errors while broken is true.
func serveOn(t *testing.T, ip string, broken *atomic.Bool) net.Listener {
	t.Helper()
	listener := listenOn(t, ip+":0")
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if broken.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})}
	go func() { _ = server.Serve(listener) }() // It ends with the listener.
	return listener
}

// withChurnSite runs a test in a bubble. The hosts are outside of it, since its clock stands still while a goroutine waits for the network.
func withChurnSite(t *testing.T, set churnSettings, test func(*testing.T, *churnSite)) {
	t.Helper()
	s := &churnSite{steady: serveOn(t, "127.0.0.2", new(atomic.Bool))}
	s.path, s.victim = t.TempDir()+"/balancer.cfg", serveOn(t, "127.0.0.3", &s.broken)
	for range 20 {
		s.guests = append(s.guests, serveOn(t, "127.0.0.4", new(atomic.Bool)).Addr().String())
	}
	synctest.Test(t, func(t *testing.T) {
		s.start(t, set)
		test(t, s)
	})
}

func (s *churnSite) start(t *testing.T, set churnSettings) {
	t.Helper()
	s.registry.Set("/a", "steady", s.steady.Addr().String())
	s.setVictim("")
	set.service.Prefix, set.service.MaxLoss = "/a", new(config.Percent(1))
	cfg := &config.Config{Report: config.ReportOff, Timing: set.timing, Services: map[string]config.Service{"a": set.service}}
	paced, err := nginx.NewTarget(nginx.Settings{Config: s.path, Services: []string{"a"}, Pace: set.reloads}, nginx.Options{Services: cfg.Services})
	if err != nil {
		t.Fatal(err)
	}
	syncer, err := lbsync.New(cfg, lbsync.Options{
		Targets: []lbsync.Target{{Config: s.path, Services: []string{"a"}, Driver: &s.stateBalancer, Pace: paced.Pace}}, Source: &s.registry,
	})
	if err != nil {
		t.Fatal(err)
	}
	lbtest.Run(t, syncer)
	time.Sleep(time.Minute)
}

// setVictim registers it with some more fields.
func (s *churnSite) setVictim(fields string) {
	s.registry.Set("/a", "victim", fmt.Sprintf(`{"addr":%q%s}`, s.victim.Addr(), fields))
}

func (s *churnSite) deleteVictim() { s.registry.Delete("/a", "victim") }

func (s *churnSite) victimServes() bool {
	name := pool.Server{Addr: netip.MustParseAddrPort(s.victim.Addr().String())}.Name()
	return strings.Contains(s.now(), name+" up backup=false")
}

// change has a guest join, or the oldest one leave, in turn.
func (s *churnSite) change() {
	n := len(s.guests)
	if i := s.changes / 2; s.changes%2 == 0 {
		s.registry.Set("/a", fmt.Sprint("guest", i%n), s.guests[i%n])
	} else {
		s.registry.Delete("/a", fmt.Sprint("guest", (i+n/2)%n))
	}
	s.changes++
}

// churn makes five changes a second until something holds, for a time at most. It returns how long that took.
func (s *churnSite) churn(limit time.Duration, done func() bool) (took time.Duration) {
	const tick = 10 * time.Millisecond
	for ; took < limit && !done(); took += tick {
		if took%changePeriod == changePeriod/2 {
			s.change()
		}
		time.Sleep(tick)
	}
	return took
}

func never() bool { return false }

// churnUntilReload returns at the worst moment for a change: right after a reload in churn.
func (s *churnSite) churnUntilReload() {
	s.churn(8*time.Second, never)
	before := s.reloads()
	s.churn(time.Minute, func() bool { return s.reloads() > before })
}

// Churn costs few reloads, unless lbsync.yaml sets the pace, or nothing is to be gained.
func TestReloadsInChurn(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	duration := func(d time.Duration) config.Duration { return config.Duration(d) }
	for name, tt := range map[string]struct {
		churnSettings
		least, most int // in 20 seconds
	}{
		"defaults":       {churnSettings{}, 11, 15},
		"jitter":         {churnSettings{reloads: config.Pace{Jitter: new(config.Duration)}}, 11, 15},
		"long max_delay": {churnSettings{timing: config.Timing{MaxDelay: duration(time.Minute)}}, 11, 15},
		"max_delay":      {churnSettings{timing: config.Timing{MaxDelay: duration(700 * time.Millisecond)}}, 22, 30},
		"quiet":          {churnSettings{timing: config.Timing{Quiet: duration(50 * time.Millisecond)}}, 30, 51},
		"min_gap":        {churnSettings{reloads: config.Pace{MinGap: new(duration(400 * time.Millisecond))}}, 30, 51},
		"per_minute":     {churnSettings{reloads: config.Pace{PerMinute: 1000}}, 30, 51},
		"probe: none":    {churnSettings{service: config.Service{Probe: config.ProbeNone}}, 30, 51},
		"mode: tcp":      {churnSettings{service: config.Service{Balancing: config.Balancing{Mode: config.ModeTCP}}}, 30, 51},
	} {
		t.Run(name, func(t *testing.T) {
			withChurnSite(t, tt.churnSettings, func(t *testing.T, s *churnSite) {
				t.Helper()
				s.churn(5*time.Second, never)
				before := s.reloads()
				s.churn(20*time.Second, never)
				if n := s.reloads() - before; n < tt.least || n > tt.most {
					t.Errorf("%d reloads, want %d to %d", n, tt.least, tt.most)
				}
			})
		})
	}
}

// hang has a listener ignore new connections, as a machine that is switched off does.
func hang(t *testing.T, listener net.Listener) {
	t.Helper()
	socket, err := listener.(*net.TCPListener).File() // It keeps the port, which might not be free to bind again.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	_ = listener.Close() // This ends the server.
	if err := syscall.Listen(int(socket.Fd()), 0); err != nil {
		t.Fatal(err)
	}
	if conn, err := (&net.Dialer{Timeout: 100 * time.Millisecond}).DialContext(t.Context(), "tcp", listener.Addr().String()); err == nil {
		_ = conn.Close() // It fills the queue all the same.
	}
}

// In churn, only a host that still works and that nobody waits for stays longer, and not for long.
func TestChurnDelaysOnlyHarmlessChanges(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	const batched = 1600 * time.Millisecond
	for name, tt := range map[string]struct {
		do    func(*testing.T, *churnSite)
		limit time.Duration
	}{
		"deleted":             {func(_ *testing.T, s *churnSite) { s.deleteVictim() }, batched},
		"says drain":          {func(_ *testing.T, s *churnSite) { s.setVictim(`,"state":"drain"`) }, batched},
		"says down":           {func(_ *testing.T, s *churnSite) { s.setVictim(`,"state":"down"`) }, unbatched},
		"says ended":          {func(_ *testing.T, s *churnSite) { s.setVictim(`,"state":"drain","ended":true`) }, unbatched},
		"becomes a backup":    {func(_ *testing.T, s *churnSite) { s.setVictim(`,"backup":true`) }, unbatched},
		"expired":             {func(_ *testing.T, s *churnSite) { s.registry.Expire("/a", "victim") }, unbatched},
		"deleted and stopped": {func(_ *testing.T, s *churnSite) { s.deleteVictim(); _ = s.victim.Close() }, unbatched},
		"deleted and off":     {func(t *testing.T, s *churnSite) { t.Helper(); hang(t, s.victim); s.deleteVictim() }, unbatched},
		"deleted and broken":  {func(_ *testing.T, s *churnSite) { s.broken.Store(true); s.deleteVictim() }, unbatched},
		"drains and stops":    {func(_ *testing.T, s *churnSite) { s.setVictim(`,"state":"drain"`); _ = s.victim.Close() }, unbatched},
		"drained by a deploy": {func(_ *testing.T, s *churnSite) {
			s.registry.Set(dirs.Drains, "a/victim", drain.Mark{ID: drain.NewID()}.Value())
		}, unbatched},
		"deleted and awaited": {func(_ *testing.T, s *churnSite) {
			s.deleteVictim()
			key, value := drain.Question("/a", drain.NewID())
			s.registry.Set(dirs.Drains, strings.TrimPrefix(key, dirs.Drains+"/"), value)
		}, unbatched},
	} {
		t.Run(name, func(t *testing.T) {
			withChurnSite(t, churnSettings{}, func(t *testing.T, s *churnSite) {
				t.Helper()
				s.churnUntilReload()
				tt.do(t, s)
				if took := s.churn(time.Minute, func() bool { return !s.victimServes() }); took > tt.limit+changePeriod/2 {
					t.Errorf("the host gets requests for %v, want %v at most", took, tt.limit)
				}
			})
		})
	}
}

// New hosts do not wait if those in the running file are of no use.
func TestChurnDoesNotDelayARescue(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*churnSite){
		"all are dead":     func(s *churnSite) { _, _ = s.steady.Close(), s.victim.Close() },
		"all are replaced": func(s *churnSite) { s.deleteVictim(); s.registry.Delete("/a", "steady") },
	} {
		t.Run(name, func(t *testing.T) {
			withChurnSite(t, churnSettings{}, func(t *testing.T, s *churnSite) {
				t.Helper()
				for weight := range 5 {
					time.Sleep(time.Second)
					s.setVictim(fmt.Sprint(`,"weight":`, weight+1))
				}
				time.Sleep(150 * time.Millisecond)
				lose(s)
				before := s.reloads()
				for range 2 {
					s.change()
					s.change()
				}
				if took := s.churn(time.Minute, func() bool { return s.reloads() > before }); took > unbatched {
					t.Errorf("the new hosts wait for %v", took)
				}
			})
		})
	}
}

// A deploy that makes one change after the other is not churn, however long it lasts.
func TestSingleChangesAreNotBatched(t *testing.T) {
	t.Parallel()
	withChurnSite(t, churnSettings{}, func(t *testing.T, s *churnSite) {
		t.Helper()
		jitter := timing.Pace{}.WithDefaults().Jitter
		for step := range 20 {
			s.setVictim([]string{`,"state":"drain"`, ""}[step%2])
			time.Sleep(jitter + time.Millisecond)
			if s.victimServes() != (step%2 == 1) {
				t.Fatalf("step %d is delayed", step)
			}
			time.Sleep(600 * time.Millisecond)
		}
	})
}
