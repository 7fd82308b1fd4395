package difftest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestDocument checks that the table of docs/reference/api.md has exactly the rows of [Differences].
func TestDocument(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "reference", "api.md"))
	if err != nil {
		t.Fatal(err)
	}
	const head = "| etcd | Rollcall |\n|---|---|\n"
	var got, want []string
	for _, table := range strings.Split(string(text), head)[1:] {
		rows, _, _ := strings.Cut(table, "\n\n")
		got = append(got, strings.Split(strings.TrimSpace(rows), "\n")...)
	}
	for _, d := range Differences() {
		want = append(want, fmt.Sprintf("| %s | %s |", d.Etcd, d.Rollcall))
	}
	slices.Sort(got)
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the table of docs/reference/api.md is not that of differences.go (-want +got):\n%s", diff)
	}
}
