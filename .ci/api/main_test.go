package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// snapshotOf returns the snapshot of a module with the packages a and internal/b.
func snapshotOf(t *testing.T, a, b string) string {
	t.Helper()
	tree := t.TempDir()
	if err := os.CopyFS(tree, fstest.MapFS{
		"go.mod":          {Data: []byte("module rollcall\ngo 1.27\n")},
		"a/a.go":          {Data: []byte(`package a; import "rollcall/internal/b"; var _ b.Used; ` + a)},
		"internal/b/b.go": {Data: []byte("package b; type Used int; " + b)},
	}); err != nil {
		t.Fatal(err)
	}
	api, err := snapshot(tree)
	if err != nil {
		t.Fatal(err)
	}
	return api
}

func TestIncompatibleChanges(t *testing.T) {
	var before, after, internal string
	cases := []struct{ before, after, internal, want string }{
		{before: "func Gone() {}", want: "A_Gone: removed"},
		{before: "type M int; func (M) Do() {}", after: "type M int", want: "A_M.Do: removed"},
		{before: "type R int; func (R) Do() {}", after: "type R int; func (*R) Do() {}", want: "A_R.Do: removed"},
		{before: "func F(int) {}", after: "func F(int, ...int) {}", want: "A_F: changed from"},
		{before: "const N = 1", after: "const N = 2", want: "A_N: value changed"},
		{before: "const Half = 0.5", after: "const Half = 0.25", want: "A_Half: value changed"},
		{before: "type C struct{ x int }", after: "type C struct{ x []int }", want: "A_C: old is comparable"},
		{before: "type I interface{ A() }", after: "type I interface{ A(); B() }", want: "A_I.B: added"},
		{before: "type L struct{ X int }", after: "type L struct{ l }; type l struct{ X int }", want: "A_L.X: removed"},
		{before: "type P struct{ p }; type p struct{ X int }", after: "type P struct{}", want: "X: removed"},
		{before: "type Lost struct{ X int }", after: "type Lost = b.Lost", internal: "type Lost struct{}", want: "A_Lost.X: removed"},
		{before: "type G[T any] struct{}; func (G[T]) Get(T) {}", after: "type G[T any] struct{}; func (G[T]) Get(T) {}; func Added() {}"},
		{
			before: "type Moved struct{ X int }; func (Moved) Do() {}; func New(old Moved) {}", after: "type Moved = b.Renamed; func New(b.Renamed) {}",
			internal: "type Renamed struct{ X, Y int }; func (Renamed) Do() {}",
		},
	}
	for _, c := range cases {
		before, after, internal = before+c.before+"\n", after+c.after+"\n", internal+c.internal+"\n"
	}
	changes, err := incompatible(snapshotOf(t, before, ""), snapshotOf(t, after, internal))
	if err != nil {
		t.Fatal(err)
	}
	all, wanted := strings.Join(changes, "\n"), 0
	for _, c := range cases {
		if c.want != "" {
			wanted++
		}
		if !strings.Contains(all, c.want) {
			t.Errorf("not found: %s", c.want)
		}
	}
	if len(changes) != wanted {
		t.Errorf("want %d changes, got:\n%s", wanted, all)
	}
}

func TestAddedNames(t *testing.T) {
	first := snapshotOf(t, "func Restored() {}", "")
	second := snapshotOf(t, "type S struct{ X int }; type I interface{ a() }; type Moved struct{ X int }", "")
	now := snapshotOf(t,
		"func Restored() {}; func New(b.Hidden) {}; const C = 1; var v int; type Moved = b.Moved; type I interface{ a(); B() }\n"+
			"type S struct{ X, Y, z int; e }; type e struct{ Promoted int }; func (*S) Do() {}",
		"type Moved struct{ X, Y int }; type Hidden struct{ X int }")
	names, err := added(now, first, second)
	if want := "A_C A_I.B A_Moved.Y A_New A_S.Do A_S.Promoted A_S.Y"; err != nil || strings.Join(names, " ") != want {
		t.Errorf("got %v, %v; want %s", names, err, want)
	}
}

func TestAllowlist(t *testing.T) {
	judge := acceptedChanges.judge
	accepted := []string{"# reason", "a", ""}
	if err := judge([]string{"a"}, accepted); err != nil {
		t.Error(err)
	}
	if judge([]string{"a", "b"}, accepted) == nil {
		t.Error("a new change passes")
	}
	if judge([]string{"a", "b"}, append(accepted, "b")) == nil {
		t.Error("a change without a reason passes")
	}
	if judge(nil, accepted) == nil {
		t.Error("an accepted change that is gone passes")
	}
}
