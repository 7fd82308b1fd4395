package page_test

import (
	"cmp"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
	"rollcall/registry"
)

// show returns the page of one service.
func (s *stage) show(service string) string {
	time.Sleep(time.Second) // The previous look is too old.
	return get(s.t, s.page, "/ui?q=/services/"+service+"/").Body.String()
}

// A graph has what happened while nobody looked, for a quarter of an hour.
func TestGraphRemembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		s.play(time.Second)
		wantText(t, textOf(s.show("api")), "last 2 min peak")
		s.services["api"].failing = 0.5
		s.play(time.Minute)
		s.services["api"].failing = 0
		s.play(14 * time.Minute)
		wantText(t, s.show("api"), "last 15 min", `<path class="errors"`, "<b>0%</b> errors")
		wantText(t, s.show("web"), `<path class="requests"`, `no <path class="errors"`)
		s.play(2 * time.Minute)
		wantText(t, s.show("api"), "last 15 min", `no <path class="errors"`)
	})
}

var requestsPath = regexp.MustCompile(`<path class="requests" d="([^"]*)"`)

// A time in which nothing was counted is a gap, and no line.
func TestGraphHasGaps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t)
		s.play(5 * time.Minute)
		if _, err := s.store.Delete(registry.Key(traffic.Dir(dirs.Reports)), registry.DeleteOptions{Recursive: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		s.play(5 * time.Minute)
		path := requestsPath.FindStringSubmatch(s.show("api"))[1]
		if !regexp.MustCompile(`^M[^M]*H(9|10)\dV62M(19|20)\d [^M]*$`).MatchString(path) {
			t.Errorf("the second third is no gap: %s", path)
		}
	})
}

// A service has the marks of its own hosts, machines and routes.
func TestMarks(t *testing.T) {
	t.Parallel()
	shop := route.Name("shop.example.com")
	for name, tt := range map[string]struct {
		key, value string
		secret     registry.Key
		want       string
	}{
		"a host is drained":       {key: drain.Key("/services/web/web1"), want: "TIME web1 drained"},
		"a machine is drained":    {key: drain.Key("web2"), want: "TIME web2 drained"},
		"a host stops":            {key: "/services/web/web3", value: `{"addr":"10.0.1.3","state":"drain"}`, want: "TIME web3 drained itself"},
		"a route leaves":          {key: shop.Key(), value: "api", want: "TIME shop.example.com to api"},
		"another host is drained": {key: drain.Key("/services/web-next/web4")},
		"another route changes":   {key: route.Name("api.example.com").Key(), value: "web-next"},
		"a route is repeated":     {key: shop.Key(), value: "web-next=10 web=90"},
		"a wait asks for a route": {key: shop.QuestionKey("1"), value: "web"},
		"a wait asks for hosts":   {key: firstOf(drain.Question("/services/web", "1"))},
		"the drains are a file":   {key: dirs.Drains, value: "x"},
		"the route is secret":     {key: shop.Key(), value: "web", secret: dirs.Routes},
		"the host is secret":      {key: drain.Key("/services/web/web1"), secret: "/services/web/web1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newStage(t, cmp.Or(tt.secret, "/creds"))
			s.play(16 * time.Minute)
			s.set(tt.key, tt.value)
			html := s.show("web")
			if got := regexp.MustCompile(`(?m)^TIME .*`).FindString(textOf(html)); got != tt.want {
				t.Errorf("%s: %q, want %q", name, got, tt.want)
			}
			if strings.Contains(html, `<path class="of-`) != (tt.want != "") {
				t.Errorf("%s: the graph and its list differ", name)
			}
		})
	}
}

func firstOf(first, _ string) string { return first }
