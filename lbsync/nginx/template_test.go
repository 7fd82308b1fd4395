package nginx

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/timing"
)

func TestGenerationFollowsTheContent(t *testing.T) {
	generation := func(conf Settings, values ...string) string {
		conf.Services = []string{"a"}
		d := newTarget(t, conf).Driver.(*Driver)
		text, err := d.Render([]pool.Pool{newPoolOf(t, "a", values...)})
		if err != nil {
			t.Fatal(err)
		}
		g := d.marker.generationOf(text)
		if len(g) != 16 {
			t.Fatalf("generation %q", g)
		}
		return g
	}
	first := generation(Settings{Config: "/a"}, "10.0.0.1")
	if generation(Settings{Config: "/a"}, "10.0.0.1") != first {
		t.Error("the same content has two generations")
	}
	if generation(Settings{Config: "/a"}, "10.0.0.2") == first {
		t.Error("two pools have one generation")
	}
	if generation(Settings{Config: "/a", Verify: "127.0.0.1:1"}, "10.0.0.1") == first {
		t.Error("two addresses have one generation")
	}
	if generation(Settings{Config: "/b"}, "10.0.0.1") == first {
		t.Error("two files have one generation")
	}
}

// A template asks for a service by its name, also if its upstream has another one.
func TestServiceWithAnotherUpstream(t *testing.T) {
	path := filepath.Join(t.TempDir(), "own.tmpl")
	writeFile(t, path, `{{with .Service "shop"}}upstream {{.Name}} { {{range .Servers}}server {{.Address}}; {{end}}}{{end}}`)
	services := map[string]config.Service{"shop": {Balancing: config.Balancing{Upstream: "Shop.example"}}}
	target, err := NewTarget(Settings{Template: path, Services: []string{"shop"}}, Options{Services: services})
	if err != nil {
		t.Fatal(err)
	}
	text, err := target.Driver.Render([]pool.Pool{newPoolOf(t, "shop")})
	if err != nil || !strings.HasPrefix(string(text), "upstream Shop.example {") {
		t.Errorf("%s, %v", text, err)
	}
}

func TestBadTargets(t *testing.T) {
	for name, text := range map[string]string{
		"syntax":                   "{{range}}",
		"unknown field":            "{{.Key}}",
		"raw field":                "{{range .Pools}}{{range .Servers}}{{.Host}}{{end}}{{end}}",
		"fails with servers alone": "x{{range .Pools}}{{range .Servers}}{{.Nothing}}{{end}}{{end}}",
		"fails without servers":    "{{range .Pools}}{{(index .Servers 0).Name}}{{end}}",
		"function":                 `{{env "HOME"}}`,
		"control character":        "x\x01\n",
		"nothing":                  "{{if false}}x{{end}}\n",
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "bad.tmpl")
			writeFile(t, path, text)
			if _, err := NewTarget(Settings{Template: path, Services: []string{"a"}}, Options{}); err == nil {
				t.Error("accepted")
			}
		})
	}
	for _, conf := range []Settings{{Template: filepath.Join(t.TempDir(), "none")}, {Verify: "localhost:80"}, {Verify: "127.0.0.1"}} {
		if _, err := NewTarget(conf, Options{}); err == nil {
			t.Errorf("%+v is accepted", conf)
		}
	}
}

func TestTargetHasZoneAndPace(t *testing.T) {
	gap, none := config.Duration(2*time.Second), config.Duration(0)
	got := newTarget(t, Settings{Zone: "z1", Services: []string{"a"}, Pace: config.Pace{MinGap: &gap, Jitter: &none, PerMinute: 5}})
	if want := (timing.Pace{MinGap: 2 * time.Second, Jitter: -1, PerMinute: 5}); got.Pace != want || got.Zone != "z1" {
		t.Errorf("got %+v", got)
	}
}

// nginx does not accept a weight of 0.
func TestWeightZeroIsDown(t *testing.T) {
	s := newPoolOf(t, "a", "10.0.0.1").Servers[0]
	s.Weight = 0
	got := newPool(pool.Pool{Name: "a", Servers: []pool.Server{s}}, config.Service{}).Servers[0]
	if got.Weight != 1 || !got.Down {
		t.Errorf("got %+v", got)
	}
}
