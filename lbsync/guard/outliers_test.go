package guard

import (
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/traffic"
)

// readingsRig decides on readings that are 100 ms apart. A reading has a letter for each host:
//
//	. an answer    x an error    s a sticky client's error    h a request that hangs    r all that hung are answered
//	_ no request   - not up      b a backup
//
// It may end with Q for a queue in the balancer, or with B if the agents of all hosts but the first report overload.
type readingsRig struct {
	rule    Outliers
	now     time.Time
	waiting [8]int
}

func (r *readingsRig) decide(reading string) {
	var servers []Counted
	r.rule.Standing = Standing{}
	for i, letter := range strings.TrimRight(reading, "QB") {
		c := Counted{Addr: siblingAddr(i), Weight: 100, Backup: letter == 'b'}
		switch letter {
		case '-':
			continue
		case '.':
			c.Outcomes = traffic.Outcomes{Balanced: 1, Answered: 1}
		case 'x':
			c.Outcomes = traffic.Outcomes{Balanced: 1, Failed: 1}
		case 's':
			c.Outcomes = traffic.Outcomes{Pinned: 1, Failed: 1}
		case 'h':
			c.Balanced = 1
			r.waiting[i]++
		case 'r':
			c.Answered = take(&r.waiting[i], r.waiting[i])
		}
		c.Waiting = r.waiting[i]
		servers = append(servers, c)
		if i > 0 && strings.HasSuffix(reading, "B") {
			r.rule.Standing.busy = append(r.rule.Standing.busy, c.Addr)
		}
	}
	r.now = r.now.Add(100 * ms)
	r.rule.Decide(r.now, servers, strings.Count(reading, "Q"))
}

// play takes readings, of which "3*x..." stands for three.
func (r *readingsRig) play(script string) {
	for word := range strings.FieldsSeq(script) {
		count, reading, isRepeated := strings.Cut(word, "*")
		if !isRepeated {
			r.decide(word)
		}
		n, _ := strconv.Atoi(count)
		for range n {
			r.decide(reading)
		}
	}
}

func TestOutliers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ script, want string }{
		"two errors prove nothing":        {"2*x...", "100 100 100 100"},
		"three do":                        {"3*x...", "1 100 100 100"},
		"a failed trial names it":         {"4*x...", "1errors 100 100 100"},
		"a mistake is brief":              {"3*x... 7*_...", "100 100 100 100"},
		"an answer raises it":             {"4*x... ....", "4errors 100 100 100"},
		"a few answers are not enough":    {"4*x... 10*....", "50errors 100 100 100"},
		"many are":                        {"4*x... 20*....", "100 100 100 100"},
		"one error lowers it again":       {"4*x... 5*.... x...", "1errors 100 100 100"},
		"it stays until it is tried":      {"4*x... 1200*_...", "50errors 100 100 100"},
		"few requests make a step long":   {"3*x... 50*____", "1 100 100 100"},
		"it ends without requests":        {"9*x... 1200*____", "100 100 100 100"},
		"it starts afresh after a drain":  {"4*x... -... ....", "100 100 100 100"},
		"half of the hosts":               {"4*xx..", "1errors 1errors 100 100"},
		"most of the hosts":               {"400*xxx.", "100 100 100 100"},
		"one more than half":              {"4*xx.. 4*__x.", "100 100 100 100"},
		"the others fail":                 {"4*x... _xxx", "100 100 100 100"},
		"the others hang":                 {"4*x... 7*_hhh", "100 100 100 100"},
		"the others leave":                {"4*xx.. __.-", "100 100 100 100"},
		"the others are at their limits":  {"4*x... _...Q", "100 100 100 100"},
		"the others report overload":      {"4*x... _...B", "100 100 100 100"},
		"the others have not been tried":  {"9*x___", "100 100 100 100"},
		"backups are no siblings":         {"4*x... 3*xbbb", "100 100 100 100"},
		"a sticky client":                 {"50*s...", "100 100 100 100"},
		"a hang":                          {"4*h...", "1 100 100 100"},
		"a hang that lasts":               {"5*h... 6*_...", "1delays 100 100 100"},
		"a pause":                         {"4*h... r...", "100 100 100 100"},
		"a second pause is tolerated":     {"4*h... r... 4*h...", "100 100 100 100"},
		"a host that becomes slow":        {"5*h... 6*_... r...", "1delays 100 100 100"},
		"a new host that is slow":         {"-... 9*h... r...", "100 100 100 100"},
		"it hangs when it is warm":        {"-... 9*h... r... 300*.... 4*h...", "1 100 100 100"},
		"a new host that hangs":           {"-... 5*h... 6*_...", "1delays 100 100 100"},
		"one long request":                {"h... 50*_...", "100 100 100 100"},
		"long requests among prompt ones": {"h... 9*.... h... 9*.... h... 9*....", "100 100 100 100"},
	} {
		r := readingsRig{now: time.Unix(1e9, 0)}
		r.play("40*.... " + c.script)
		var got []string
		for i := range 4 {
			weight, _ := r.rule.Weight(siblingAddr(i), 100, 100)
			got = append(got, strconv.Itoa(weight)+string(r.rule.Symptom(siblingAddr(i))))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

func TestWeightsBesideAnOutlier(t *testing.T) {
	t.Parallel()
	r := readingsRig{now: time.Unix(1e9, 0)}
	r.play("40*... 4*x..")
	for name, c := range map[string]struct {
		addr                        netip.AddrPort
		own, heaviest, weight, full int
	}{
		"the outlier":               {siblingAddr(0), 256, 256, 2, 256},
		"it is never removed":       {siblingAddr(0), 5, 100, 1, 5},
		"a drain":                   {siblingAddr(0), 0, 100, 0, 0},
		"small weights":             {siblingAddr(0), 1, 2, 1, 50},
		"their ratio stays":         {siblingAddr(1), 2, 2, 100, 100},
		"also for one that is down": {siblingAddr(7), 1, 2, 50, 50},
		"beside other servers":      {siblingAddr(1), 2, 0, 2, 2},
	} {
		weight, full := r.rule.Weight(c.addr, c.own, c.heaviest)
		if weight != c.weight || full != c.full {
			t.Errorf("%s: %d of %d", name, weight, full)
		}
	}
}
