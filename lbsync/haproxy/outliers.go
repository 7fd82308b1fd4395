package haproxy

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"rollcall/internal/model/traffic"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyapi"
)

const (
	// A backend is read about once for each of its requests, within these limits.
	minReadInterval = 40 * time.Millisecond
	maxReadInterval = 500 * time.Millisecond
	// idleAfter is how long it is read without a request. After that, [Driver.ReadTraffic] notices the next one.
	idleAfter = time.Minute
	// These rows in a second bound the cost. All backends are read equally often within evenRows, and small and busy ones more often
	// within extraRows. A command costs as much as commandRows.
	evenRows    = 600
	extraRows   = 400
	commandRows = 5
	// holdInterval is the longest time between two readings of a backend with an outlier, whose reserve would otherwise come up.
	holdInterval = 5 * time.Second
)

// An outlierKeeper reads HAProxy's counters, and sets the weights that [guard.Outliers] decides. It runs beside Sync, which tells it about
// a file before the first command, and does not take its weights for drift. The file always has the hosts' own weights.
type outlierKeeper struct {
	runtime *haproxyapi.Client
	wake    chan struct{}
	// isStrict is [Settings].StrictProbation.
	isStrict bool

	// mu is also held while weights are set. Its holder must not connect to the stats socket, which may accept only one connection.
	mu        sync.Mutex
	backends  map[string]*weighedBackend
	standings map[string]guard.Standing
	changed   bool // for takeChanged
}

func newOutlierKeeper(runtime *haproxyapi.Client) *outlierKeeper {
	return &outlierKeeper{runtime: runtime, wake: make(chan struct{}, 1), backends: map[string]*weighedBackend{}}
}

// run polls until ctx ends, and then restores the weights.
func (k *outlierKeeper) run(ctx context.Context, log *slog.Logger) {
	for k.runtime != nil && ctx.Err() == nil {
		due, next := k.takeDue(time.Now())
		_ = k.poll(ctx, log, due) // The next reading shows what has worked.
		select {
		case <-ctx.Done():
		case <-k.wake:
		case <-time.After(time.Until(next)):
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), haproxyapi.CommandTimeout)
	defer cancel()
	err := k.poll(ctx, log, k.switchOff())
	if err != nil && !errors.Is(err, haproxyapi.ErrNotRunning) {
		log.Warn("failed to restore the weights of outliers; start lbsync again or reload HAProxy", "error", err)
	}
}

// takeDue returns the commands that read the backends whose turn it is, and when to ask again.
func (k *outlierKeeper) takeDue(now time.Time) (queries []string, next time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var active []*weighedBackend
	readingsPerSecond := 0.0
	rows := 0
	for _, b := range k.backends {
		if b.needsReadings(now) {
			active = append(active, b)
			rows += len(b.lines) + commandRows
			readingsPerSecond += 1 / b.wantedInterval().Seconds()
		}
	}
	pause := time.Hour
	for _, b := range active {
		wanted := b.wantedInterval()
		byExtra := time.Duration(float64(wanted) * readingsPerSecond * float64(len(b.lines)+commandRows) / extraRows)
		interval := max(wanted, min(byExtra, time.Duration(rows)*time.Second/evenRows))
		if b.isAltered {
			interval = min(interval, holdInterval)
		}
		if now.Sub(b.askedAt) >= interval {
			b.askedAt = now
			queries = append(queries, b.query())
		}
		pause = min(pause, interval-now.Sub(b.askedAt))
	}
	return queries, now.Add(max(pause, minReadInterval))
}

// switchOff returns the commands that read the backends with changed weights.
func (k *outlierKeeper) switchOff() (queries []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, b := range k.backends {
		b.isOn = false
		if b.isAltered {
			queries = append(queries, b.query())
		}
	}
	return queries
}

// poll reads some backends and corrects their weights.
func (k *outlierKeeper) poll(ctx context.Context, log *slog.Logger, queries []string) error {
	if len(queries) == 0 {
		return nil
	}
	r, replies, err := k.runtime.Open(ctx, queries...)
	if err != nil {
		return err
	}
	defer r.Disconnect()
	now := time.Now()
	readings := parseReadings(replies)

	k.mu.Lock()
	defer k.mu.Unlock()
	var commands []string
	for name, reading := range readings {
		b := k.backends[name]
		if b == nil {
			continue
		}
		b.rule.Standing = k.standings[name]
		b.decide(now, r.PID, reading)
		commands = append(commands, b.corrections(reading)...)
		hasNewOutlier := b.noteSymptoms(log)
		k.changed = k.changed || hasNewOutlier || b.hasChangedProbation()
	}
	if len(commands) > 0 {
		_, err = r.Send(ctx, commands[0], commands[1:]...)
	}
	return err
}

// takeChanged reports whether a Sync is due, to give a new outlier a reserve or to report a change of a probation.
func (k *outlierKeeper) takeChanged() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	changed := k.changed
	k.changed = false
	return changed
}

func (k *outlierKeeper) setStandings(standings map[string]guard.Standing) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.standings = standings
}

// update takes the servers that should run. When it returns, no weight is set any more for one that the file drains.
func (k *outlierKeeper) update(want *parsedFile, cache *workerCache, isWanted func(backend string) bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	previous := k.backends
	if want.scope == nil {
		k.backends = make(map[string]*weighedBackend, len(previous))
	}
	for _, section := range want.backends {
		traits := cache.traits[section.name]
		hasUse := !traits.barsLowering || k.isStrict && !traits.barsProbation
		isOn := len(section.servers) > 1 && hasUse && isWanted(section.name)
		b := previous[section.name]
		if b == nil && !isOn {
			continue
		}
		if b == nil {
			b = &weighedBackend{name: section.name, activeAt: time.Now()}
		}
		if !b.isOn {
			b.pid = 0 // What was counted meanwhile is old news.
		}
		b.isOn = isOn
		b.rule.IsStrict = k.isStrict
		b.rule.KeepsWeights = traits.barsLowering
		b.rule.MaySkipHosts = traits.maySkipHosts
		b.update(section, cache)
		k.backends[section.name] = b
	}
	k.signal()
}

func (k *outlierKeeper) signal() {
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

// beginRead must precede the read of a worker that is passed to conceal.
func (k *outlierKeeper) beginRead() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, b := range k.backends {
		b.restored = nil
	}
}

// conceal gives the servers of a worker that was just read their own weights, where the difference is the keeper's.
func (k *outlierKeeper) conceal(worker *runningWorker) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, running := range worker.backends {
		if b := k.backends[name]; b != nil {
			b.conceal(running)
		}
	}
}

// markProbation notes which servers of a worker are on probation.
func (k *outlierKeeper) markProbation(worker *runningWorker) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for backend, running := range worker.backends {
		b := k.backends[backend]
		if b == nil {
			continue
		}
		for name, s := range b.servers {
			got := running[name]
			s.probation = probation{}
			if got == nil {
				continue
			}
			if got.health != "down" {
				s.probation = b.probationOf(s)
			}
			got.probation = s.probation
		}
	}
}

// outliers returns the servers of a backend that have a symptom.
func (k *outlierKeeper) outliers(backend string) (lines []*serverLine) {
	k.mu.Lock()
	defer k.mu.Unlock()
	b := k.backends[backend]
	if b == nil || !b.isAltered {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(b.lines), func(line *serverLine) bool { return b.symptom(line.name) == "" })
}

// annotate adds the symptoms to a reading of all backends, and resumes the readings of those that have had requests.
func (k *outlierKeeper) annotate(r traffic.Reading) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, b := range k.backends {
		counted := r.Backends[name]
		if counted.Requests != b.requests {
			b.activeAt = time.Now()
			k.signal()
		}
		for server, one := range counted.Servers {
			one.Outlier = b.symptom(server)
			if one.Outlier != "" {
				counted.Servers[server] = one
			}
		}
	}
}
