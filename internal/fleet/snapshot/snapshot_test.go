package snapshot

import (
	"slices"
	"testing"

	"rollcall/internal/model/hoststate"
)

func TestPrefixes(t *testing.T) {
	values := map[string]string{
		"/top": "10.0.0.1", "/settings/color": "blue", "/web/fe1": "10.0.1.1", "/web/old/fe2": "10.0.1.2", "/web/api/a": "10.0.1.3", "/dns/zone/a": "10.0.2.1",
	}
	var files []File
	for key, value := range values {
		files = append(files, File{Key: key, Entry: hoststate.Entry{Value: value}})
	}
	got := servicePrefixes([]string{"/web/api", "/dns", "/empty", "/dns"}, files)
	if want := []string{"/dns", "/empty", "/web", "/web/api"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
