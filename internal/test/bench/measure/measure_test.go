package measure

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// runTest runs a suite whose rows say that they ran, and whose row b fails if told to.
func runTest(t *testing.T, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	err := Run(t.Context(), "test", func(b *Bench) Suite {
		b.Others = 100
		row := func(name string, err error) Row {
			return Row{Name: name, Run: func(_ context.Context, r *Report) error { r.Figures.Add(name); return err }}
		}
		return Suite{
			Flags: func(fs *flag.FlagSet) { fs.Int("n", 1, "") }, Head: []string{"ran"},
			Rows: []Row{row("a", nil), row("b", errors.New("broken")), row("c", nil)},
		}
	}, append([]string{"-registry", os.Args[0], "-dir", t.TempDir()}, args...), &out, io.Discard)
	_, table, _ := strings.Cut(out.String(), "| --- |\n")
	return strings.NewReplacer("| ", "", " |\n", "").Replace(table), err
}

func TestRun(t *testing.T) {
	for _, tt := range []struct{ args, want, errHas string }{
		{"-only c,a", "ca", ""},
		{"-n 2 -only a", "a", ""},
		{"", "ab", "row b: broken"},
		{"-only a,x", "", `"x"; there are a, b, c`},
		{"a", "", "only flags"},
		{"-none", "", "not defined"},
		{"-registry no/such/program", "", "find a program"},
	} {
		got, err := runTest(t, strings.Fields(tt.args)...)
		if got != tt.want || (err == nil) != (tt.errHas == "") || err != nil && !strings.Contains(err.Error(), tt.errHas) {
			t.Errorf("%q: %q, %v", tt.args, got, err)
		}
	}
}

func TestLeastDisturbedTurn(t *testing.T) {
	for _, tt := range []struct {
		name   string
		turns  []float64 // what others took; below 0: the load could not be kept up
		want   float64
		failed bool
	}{
		{"quiet", []float64{9}, 9, false},
		{"quiet at last", []float64{12, -1, 9}, 9, false},
		{"never quiet", []float64{13, 11, 12}, 11, false},
		{"a failure at last", []float64{13, 12, -1}, 12, false},
		{"failures only", []float64{-1, -1, -1}, 0, true},
	} {
		calls := 0
		got, err := (&Bench{Others: 10, progress: io.Discard}).leastDisturbed(func() (Turn, error) {
			calls++
			if others := tt.turns[calls-1]; others >= 0 {
				return Turn{Others: others}, nil
			}
			return nil, ErrDisturbed
		})
		if got[Others] != tt.want || (err != nil) != tt.failed || calls != len(tt.turns) {
			t.Errorf("%s: %v, %v after %d turns", tt.name, got, err, calls)
		}
	}
}

func TestRounds(t *testing.T) {
	var order []string
	system := func(name string, figures ...float64) System {
		return System{name, func(_ context.Context, round int) (Turn, error) {
			order = append(order, name)
			return Turn{"ms": figures[round]}, nil
		}}
	}
	r := Rounds{Row: "row", Work: "Work", Columns: []string{"ms"}, Systems: []System{system("A", 2, 9, 4), system("B", 1, 3, 8)}}
	if err := r.Run(t.Context(), &Bench{Others: 100, progress: io.Discard}, 3); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(order, ""); got != "ABABAB" {
		t.Errorf("the turns were %s", got)
	}
	if diff := cmp.Diff([]float64{2, 3, 0.5}, r.Ratios("A", "B", "ms")); diff != "" {
		t.Errorf("ratios (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([][]string{{"A", "4.00"}, {"B", "3.00"}}, r.Medians().Rows); diff != "" {
		t.Errorf("medians (-want +got):\n%s", diff)
	}
	if got := r.Each().Rows[1]; got[0] != "A, 2" || got[1] != "9.00" {
		t.Errorf("the second turn is %v", got)
	}
}

func TestReportIsMarkdown(t *testing.T) {
	r := Report{Facts: []string{"machine: one"}, Figures: Table{Head: []string{"work", "target", "median", "min–max", "verdict"}}}
	add := func(work string, target Target, figures ...float64) {
		r.Figures.Add(append([]string{work}, target.Judge(figures)...)...)
	}
	add("a", AtLeast(1.1), 1, 3, 2)
	add("b", AtMost(0), 0.5)
	add("c", Target{}, 123.4, 12.34)
	details := Table{Title: "More", Head: []string{"of", "ms"}}
	details.AddFigures("x", math.NaN())
	r.Details = []Table{details, {Title: "nothing"}}
	const want = `- machine: one

| work | target | median | min–max | verdict |
| --- | --- | --- | --- | --- |
| a | ≥ 1.10 | 2.00 | 1.00–3.00 | met |
| b | ≤ 0 | 0.50 | 0.50–0.50 | missed |
| c |  | 67.9 | 12.3–123 |  |

More:

| of | ms |
| --- | --- |
| x | – |
`
	if diff := cmp.Diff(want, r.String()); diff != "" {
		t.Errorf("report (-want +got):\n%s", diff)
	}
}

func TestPercentile(t *testing.T) {
	var all []time.Duration
	for i := range 100 {
		all = append(all, time.Duration(100-i)*time.Millisecond)
	}
	for share, want := range map[float64]float64{50: 50, 99: 99, 100: 100, 0: 1} {
		if got := Percentile(all, share); got != want {
			t.Errorf("p%g: got %g", share, got)
		}
	}
	if got := Percentile(nil, 50); !math.IsNaN(got) {
		t.Errorf("of none: %g", got)
	}
}

func TestDescends(t *testing.T) {
	parents := map[int]int{1: 0, 5: 1, 6: 5, 7: 6, 8: 9, 9: 8}
	for pid, want := range map[int]bool{5: true, 7: true, 1: false, 8: false, 42: false} {
		if got := descends(pid, 5, parents); got != want {
			t.Errorf("%d: %v", pid, got)
		}
	}
}

// What a process does is counted as its own and as ours; what it says is in the error when it ends too early.
func TestProcess(t *testing.T) {
	before, err := readUsage()
	if err != nil {
		t.Fatal(err)
	}
	log := filepath.Join(t.TempDir(), "log")
	p, err := Start(t.Context(), "a shell", log, "sh", "-c", "i=0; while [ $i -lt 200000 ]; do i=$((i+1)); done; echo done; exec sleep 60")
	if err != nil {
		t.Fatal(err)
	}
	err = p.WaitReady(t.Context(), func() error {
		if text, err := os.ReadFile(log); err != nil || string(text) != "done\n" {
			return errors.New("it is at work")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	after, err := readUsage()
	cpu, cpuErr := p.CPU()
	const rounding = 40 * time.Millisecond // The CPU time is exact, but /proc rounds user and system time of both processes to 10 ms.
	now, most, memErr := p.Memory()
	if errors.Join(err, cpuErr, memErr) != nil || now <= 0 || most < now || cpu <= 0 || after.own-before.own+rounding < seconds(cpu) {
		t.Errorf("%g and %g bytes, %v s of %v, %v", now, most, cpu, after.own-before.own, errors.Join(err, cpuErr, memErr))
	}
	p.Stop()
	if err := p.WaitReady(t.Context(), func() error { return nil }); err == nil || !strings.Contains(err.Error(), "exited; output of a shell: done") {
		t.Errorf("after its end: %v", err)
	}
}

func TestUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, cause := 0, errors.New("cause")
		err := Until(t.Context(), time.Second, time.Minute, "x", func() error {
			if n++; n < 5 {
				return cause
			}
			return nil
		})
		if err != nil || n != 5 {
			t.Errorf("got %v after %d", err, n)
		}
		never := func() error { return cause }
		if err := Until(t.Context(), time.Second, time.Minute, "x", never); !errors.Is(err, cause) {
			t.Errorf("got %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := Until(ctx, time.Second, time.Minute, "x", never); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	})
}

func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		load := func(answer time.Duration) ([]Timing, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second+time.Millisecond)
			defer cancel()
			return Pace(ctx, 100, 4, func(int, int) error { time.Sleep(answer); return nil })
		}
		if done, err := load(30 * time.Millisecond); err != nil || len(done) != 101 || done[1].I != 4 || done[1].Took != 30*time.Millisecond {
			t.Errorf("%d steps in a second, %v", len(done), err)
		}
		if done, err := load(80 * time.Millisecond); !errors.Is(err, ErrDisturbed) {
			t.Errorf("%d slow steps in a second, %v", len(done), err)
		}
	})
}

func TestMetric(t *testing.T) {
	const text = `# HELP wire_bytes_total Bytes.
# TYPE wire_bytes_total counter
wire_bytes_total{direction="received",transport="packets"} 5
wire_bytes_total{direction="sent",transport="packets"} 2083
wire_bytes_total{direction="sent",transport="streams"} 1.5e+03
entries 7
entries_limit 9
words many
`
	for name, want := range map[string]float64{
		"wire_bytes_total": 3588, `wire_bytes_total{direction="sent"`: 3583,
		`wire_bytes_total{direction="sent",transport="streams"}`: 1500, "entries": 7,
	} {
		if got, err := Metric(text, name); err != nil || got != want {
			t.Errorf("%s is %v, %v, want %v", name, got, err, want)
		}
	}
	for _, bad := range []string{"entri", "words"} {
		if got, err := Metric(text, bad); err == nil {
			t.Errorf("%s is %v", bad, got)
		}
	}
}
