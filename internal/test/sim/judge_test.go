package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// none is the value of a subject that a load balancer does not have.
const none = ""

// A judge knows what the load balancers may run, and keeps the trace. A subject is a key of model.Balancer.Loaded.
type judge struct {
	t     *testing.T
	began time.Time

	mu sync.Mutex // guards what follows
	// allowed has the values of each subject: the latest confirmed one, and those that were tried afterwards.
	allowed map[string][]string
	loaded  map[string]map[string]string // by load balancer
	trace   []string
	isOver  bool
}

func newJudge(t *testing.T) *judge {
	t.Helper()
	return &judge{t: t, began: time.Now(), allowed: map[string][]string{}, loaded: map[string]map[string]string{}}
}

// allow adds values to those of a subject that has a promise.
func (j *judge) allow(subject string, values ...string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.allowed[subject] != nil {
		j.allowed[subject] = slices.Concat(j.allowed[subject], values)
	}
}

// promise sets the only values of a subject. That must hold immediately.
func (j *judge) promise(subject string, values ...string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.allowed[subject] = values
	for name := range j.loaded {
		j.inspectLocked(name)
	}
}

func (j *judge) promises() map[string][]string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return maps.Clone(j.allowed)
}

// inspect takes all that a load balancer runs now.
func (j *judge) inspect(balancer string, loaded map[string]string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	previous := j.loaded[balancer]
	j.loaded[balancer] = loaded
	j.noteLocked(fmt.Sprintf("    %s loads %s", balancer, differences(previous, loaded)))
	j.inspectLocked(balancer)
}

func (j *judge) inspectLocked(balancer string) {
	for subject, allowed := range j.allowed {
		if value := j.loaded[balancer][subject]; !slices.Contains(allowed, value) {
			j.failLocked(fmt.Sprintf("%s has %q for %s; want one of %q", balancer, value, subject, slices.Compact(slices.Clone(allowed))))
		}
	}
}

// differences describes the subjects that differ between two load balancers or times.
func differences(before, after map[string]string) string {
	subjects := maps.Clone(after)
	maps.Copy(subjects, before)
	var all []string
	for _, subject := range slices.Sorted(maps.Keys(subjects)) {
		if before[subject] != after[subject] {
			all = append(all, fmt.Sprintf("%s: %.12q", subject, after[subject]))
		}
	}
	return strings.Join(all, ", ")
}

func (j *judge) notef(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.noteLocked(fmt.Sprintf(format, args...))
}

func (j *judge) noteLocked(line string) {
	j.trace = append(j.trace, fmt.Sprintf("%8.3f  %s", time.Since(j.began).Seconds(), line))
}

// Write adds a line of a log to the trace.
func (j *judge) Write(line []byte) (int, error) {
	j.notef("        %s", strings.TrimSpace(string(line)))
	return len(line), nil
}

func (j *judge) failf(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.failLocked(fmt.Sprintf(format, args...))
}

// failLocked reports only the first fault, since later ones mostly follow from it.
func (j *judge) failLocked(complaint string) {
	if !j.isOver {
		j.isOver = true
		j.noteLocked("FAULT: " + complaint)
		j.t.Error("\n" + strings.Join(j.trace, "\n"))
	}
}

// end stops the judging.
func (j *judge) end() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.isOver && *withLogs {
		j.t.Log("\n" + strings.Join(j.trace, "\n"))
	}
	j.isOver = true
}
