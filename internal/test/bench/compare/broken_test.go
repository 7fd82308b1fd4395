package compare

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"
)

func TestHostsCountRepeatedPostsBySide(t *testing.T) {
	p := &hostPool{records: map[string]record{}}
	for host, post := range []struct{ side, id string }{{"a", "1"}, {"a", "1"}, {"b", "1"}, {"b", "2"}} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody)
		r.Header = http.Header{sideHeader: {post.side}, idHeader: {post.id}}
		p.note(host, r)
	}
	if a, b := p.records["a"].repeatedPosts(), p.records["b"].repeatedPosts(); a != 1 || b != 0 {
		t.Errorf("repeated POSTs: got %d and %d, want 1 and 0", a, b)
	}
}

func TestBrokenTableHasTheMedianOfTheSums(t *testing.T) {
	days := []badDay{{name: "first", inSum: true}, badDays[0], {name: "outside the sum"}}
	seen := record{last: [sharedHosts]time.Duration{time.Second, 2 * time.Second, dayLength, dayLength}}
	s := &side{results: map[string][]result{
		days[0].name: {{loss{9, 0}, seen, 2}, {loss{1, 1}, seen, 2}, {loss{0, 1}, seen, 2}},
		days[1].name: {{loss{0, 1}, seen, 2}, {loss{5, 2}, seen, 2}, {loss{3, 0}, seen, 2}},
		days[2].name: slices.Repeat([]result{{loss{50, 0}, seen, 2}}, 3),
	}}
	var got []string
	for _, row := range brokenTable([]*side{s}, days, 3).Rows {
		got = append(got, row[1])
	}
	if want := []string{"1 + 1", "3 + 0", "**9** (4–10)", "50 + 0", "0", "2.0", "1.50", "–"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
