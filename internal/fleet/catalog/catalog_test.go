package catalog

import (
	"maps"
	"slices"
	"testing"
)

func TestPrefixes(t *testing.T) {
	values := map[string]string{
		"/top": "10.0.0.1", "/settings/color": "blue", "/web/fe1": "10.0.1.1", "/web/old/fe2": "10.0.1.2", "/web/api/a": "10.0.1.3", "/dns/zone/a": "10.0.2.1",
	}
	got := Prefixes([]string{"/web/api", "/dns", "/empty", "/dns"}, maps.All(values))
	if want := []string{"/dns", "/empty", "/web", "/web/api"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
