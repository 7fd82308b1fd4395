package page

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

var (
	change = regexp.MustCompile(`(?s)<hx-partial hx-target="#(\w+)" hx-swap="(\w+)">(.*?)</hx-partial>`)
	rowID  = regexp.MustCompile(`<li id="(\w+)">`)
)

// apply does to the items of a block what htmx does with the events.
func apply(t *rapid.T, rows, events []string) []string {
	for _, event := range events {
		// htmx finds all places of an event before it changes the first one.
		for _, c := range change.FindAllStringSubmatch(event, -1) {
			id, swap, html := c[1], c[2], c[3]
			at := slices.IndexFunc(rows, func(row string) bool { return rowID.FindStringSubmatch(row)[1] == id })
			if at < 0 && id != "body" {
				t.Fatalf("there is no %s for %s", id, swap)
			}
			added := slices.DeleteFunc(strings.Split(html, "\n"), func(row string) bool { return row == "" })
			switch swap {
			case "delete":
				rows = slices.Delete(rows, at, at+1)
			case "outerMorph":
				rows[at] = html
			case "afterend", "afterbegin":
				rows = slices.Insert(rows, at+1, added...)
			}
		}
	}
	return rows
}

// The events turn the items of one view into those of any other.
func TestChanges(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		keys := rapid.SliceOfDistinct(rapid.StringMatching(`[a-d]{1,3}`), rapid.ID[string])
		blockOf := func(name string) block {
			all := keys.Draw(t, name)
			slices.Sort(all)
			body := block{id: "body"}
			for _, key := range all {
				body.items = append(body.items, element{key, `<li id="` + key + `">` + rapid.StringMatching("[01]").Draw(t, key) + "</li>"})
			}
			return body
		}
		from, to := blockOf("from"), blockOf("to")
		var shown, want []string
		for _, row := range from.items {
			shown = append(shown, row.html)
		}
		for _, row := range to.items {
			want = append(want, row.html)
		}
		events := changesOf(&view{blocks: []block{from}}, &view{blocks: []block{to}})
		if got := apply(t, shown, events); !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q, by %q", got, want, events)
		}
	})
}

// The first look decodes all reports. However long that takes, the page shows soon what has changed since. Later looks are rarer if they are slow.
func TestNextLook(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{Ready: func() error {
			time.Sleep(time.Second)
			return errors.New("busy")
		}})
		if wait := time.Until(p.look().next); wait > interval {
			t.Errorf("the second look comes %v after the first", wait)
		}
		if got, want := time.Until(p.look().next), 9*time.Second; got != want {
			t.Errorf("the third look comes %v after the second, want %v", got, want)
		}
	})
}
