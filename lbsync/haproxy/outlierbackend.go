package haproxy

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/traffic"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyapi"
)

// A weighedBackend translates between HAProxy's counters and weights of one backend and [guard.Outliers].
type weighedBackend struct {
	name string
	// id selects it in show stat, where the name may also be a frontend's.
	id   int
	isOn bool
	rule guard.Outliers

	// lines are all its servers in the file, and servers those whose weights may be changed, by name.
	lines   []*serverLine
	servers map[string]*weighedServer
	// heaviest is for [guard.Outliers.Weight].
	heaviest int
	// isAltered is true while a server has another weight than its own. restored have got theirs back since Sync began to read.
	isAltered bool
	restored  map[string]bool

	// pid is the worker of the latest reading, and requests its total then. rate is the recent number in a second.
	pid                       int
	requests                  int64
	rate                      float64
	askedAt, readAt, activeAt time.Time
}

// A weighedServer is a server that should take traffic.
type weighedServer struct {
	line    *serverLine
	tracker traffic.Tracker
	// given is the weight that it was sent last, and seen the one that it had then. It has either, since the command may have failed.
	// Both are 0 once it was read with its own weight and needs no other.
	given, seen int
	symptom     traffic.Symptom
	// missedTurns is how many requests it should have had since its latest one.
	missedTurns float64
	// probation is what Sync has reported last.
	probation probation
}

func (b *weighedBackend) update(section *backend, cache *workerCache) {
	for _, running := range cache.backends[b.name] {
		b.id = running.backendID
		break
	}
	lines := cache.complete(section)
	if slices.Equal(lines, b.lines) {
		return
	}
	previous := b.servers
	b.lines = lines
	b.servers = make(map[string]*weighedServer, len(lines))
	b.heaviest = 0
	hasOthers := len(section.static) > 0 || section.hasTemplate
	for _, line := range lines {
		hasOthers = hasOthers || line.agent // Its agent sets its weight.
		if !line.takesTraffic() || line.agent {
			continue
		}
		s := cmp.Or(previous[line.name], &weighedServer{})
		s.line = line
		b.servers[line.name] = s
		b.heaviest = max(b.heaviest, line.weight)
	}
	if hasOthers {
		b.heaviest = 0
	}
}

func (b *weighedBackend) needsReadings(now time.Time) bool {
	return b.id != 0 && (b.isAltered || b.isOn && now.Sub(b.activeAt) < idleAfter)
}

func (b *weighedBackend) wantedInterval() time.Duration {
	rate := max(b.rate, 1/maxReadInterval.Seconds())
	return max(time.Duration(float64(time.Second)/rate), minReadInterval)
}

// query returns the command that reads the backend and its servers.
func (b *weighedBackend) query() string { return fmt.Sprintf("%s %d 6 -1", haproxyapi.CmdStat, b.id) }

func (b *weighedBackend) decide(now time.Time, pid int, r *backendReading) {
	var up []*weighedServer
	var counted []guard.Counted
	for _, line := range b.lines {
		s := b.servers[line.name]
		got, runs := r.servers[line.name]
		if s == nil || !runs {
			continue
		}
		if pid != b.pid {
			s.tracker = traffic.Tracker{}
		}
		outcomes := s.tracker.Add(got.Server)
		if b.isOn && !got.Out {
			up = append(up, s)
			counted = append(counted, guard.Counted{Addr: line.addr, Weight: line.weight, Backup: line.backup, Outcomes: outcomes})
		}
	}
	b.rule.Decide(now, counted, r.queued)
	countTurns(up, counted)

	b.rate *= math.Exp(-now.Sub(b.readAt).Seconds())
	if pid == b.pid && r.requests > b.requests {
		b.rate += float64(r.requests-b.requests) / max(1, now.Sub(b.readAt).Seconds())
		b.activeAt = now
	}
	b.pid = pid
	b.requests = r.requests
	b.readAt = now
}

// corrections returns the commands that lead from a reading to the latest decision. A weight that somebody else has set is left to Sync.
func (b *weighedBackend) corrections(r *backendReading) (commands []string) {
	b.isAltered = false
	for name, s := range b.servers {
		got := r.servers[name].weight
		if got == 0 || got != s.line.weight && got != s.given && got != s.seen {
			s.given = 0
			s.seen = 0
			continue
		}
		at := ref{b.name, name}
		weight, full := b.rule.Weight(s.line.addr, s.line.weight, b.heaviest)
		weight = s.nudge(weight, full)
		if weight != got {
			commands = append(commands, setWeight(at, weight))
		}
		if reserve, has := r.reserves[name]; has {
			commands = append(commands, holdReserve(at, reserve, full-weight)...)
		}
		b.record(s, got, weight, full)
	}
	return commands
}

func (b *weighedBackend) record(s *weighedServer, got, weight, full int) {
	if weight != s.line.weight || weight != full || weight != got {
		s.given = weight
		s.seen = got
		b.isAltered = true
		return
	}
	if s.given != 0 {
		if b.restored == nil {
			b.restored = map[string]bool{}
		}
		b.restored[s.line.name] = true
	}
	s.given = 0
	s.seen = 0
}

func setWeight(at ref, weight int) string { return fmt.Sprintf("set server %s weight %d", at, weight) }

// noteSymptoms logs what has changed, and reports whether there is a new outlier.
func (b *weighedBackend) noteSymptoms(log *slog.Logger) (hasNew bool) {
	for _, s := range b.servers {
		var symptom traffic.Symptom
		if s.given != 0 {
			symptom = b.rule.Symptom(s.line.addr)
		}
		switch {
		case symptom != "" && s.symptom == "":
			hasNew = true
			log.Warn("lowered the weight of an outlier", "backend", b.name, "addr", s.line.addr, "symptom", symptom)
		case symptom == "" && s.symptom != "":
			log.Info("host is no longer an outlier", "backend", b.name, "addr", s.line.addr)
		}
		s.symptom = symptom
	}
	return hasNew
}

// A probation has the results of [guard.Outliers.OnProbation] and [guard.Outliers.Unproven].
type probation struct {
	isOn, isUnproven bool
}

// probationOf is zero for a backup, which gets no requests to be judged by.
func (b *weighedBackend) probationOf(s *weighedServer) probation {
	if !b.isOn || s.line.backup {
		return probation{}
	}
	return probation{isOn: b.rule.OnProbation(s.line.addr), isUnproven: b.rule.Unproven(s.line.addr)}
}

// hasChangedProbation reports whether a probation is no longer as Sync has reported it.
func (b *weighedBackend) hasChangedProbation() bool {
	for _, s := range b.servers {
		if s.probation.isOn && s.probation != b.probationOf(s) {
			return true
		}
	}
	return false
}

func (b *weighedBackend) symptom(server string) traffic.Symptom {
	if s := b.servers[server]; s != nil {
		return s.symptom
	}
	return ""
}

func (b *weighedBackend) conceal(running runningServers) {
	if !b.isAltered && len(b.restored) == 0 {
		return
	}
	for name, s := range b.servers {
		got := running[name]
		if got == nil || got.weight == 0 || s.given == 0 && !b.restored[name] {
			continue
		}
		got.weight = s.line.weight
		if reserve := running[name+reserveSuffix]; reserve != nil {
			reserve.isHeld = reserve.health == "down"
		}
	}
}

// A backendReading is one backend in show stat.
type backendReading struct {
	requests int64
	queued   int
	// servers are by name, and reserves by the names of their outliers.
	servers, reserves map[string]serverReading
}

type serverReading struct {
	traffic.Server
	weight int
	status string
}

// parseReadings reads the replies to [weighedBackend.query]. A backend that cannot be read is missing.
func parseReadings(replies string) map[string]*backendReading {
	readings := map[string]*backendReading{}
	t := table{haproxyapi.CmdStat, ',', trafficColumns}
	var row statRow
	for reply := range strings.SplitAfterSeq(replies, "\n\n") {
		header, rows, err := t.split(reply)
		if err != nil {
			continue
		}
		if row.places == nil {
			row.places = t.places(header)
		}
		fields := slices.Max(row.places) + 1
		r := &backendReading{servers: make(map[string]serverReading, strings.Count(rows, "\n")), reserves: map[string]serverReading{}}
		for line := range strings.Lines(rows) {
			row.cut(line, t.separator, fields)
			r.add(&row)
			readings[row.text(colProxy)] = r
		}
	}
	return readings
}

func (r *backendReading) add(row *statRow) {
	if row.text(colType) == "1" { // Backend.
		r.requests = row.sum(colTotal)
		r.queued = int(row.sum(colQueued))
		return
	}
	s := serverReading{Server: row.server(), weight: int(row.sum(colUserWeight)), status: row.text(colStatus)}
	name, isReserve := strings.CutSuffix(row.text(colServer), reserveSuffix)
	if isReserve {
		r.reserves[name] = s
	} else {
		r.servers[name] = s
	}
}
