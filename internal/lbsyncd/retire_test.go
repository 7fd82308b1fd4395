package lbsyncd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/nginx"
)

// A service comes of age each minute. They leave together, and not while the registry is empty or has just been.
func TestRetirementsShareReloads(t *testing.T) {
	start := time.Now()
	d := &directories{names: record{"/s": {}}, reviews: reviews{gap: reviewGap}}
	for minute := -10; minute < 400; minute++ {
		d.names["/s"][fmt.Sprint("job", minute)] = start.Add(time.Duration(minute)*time.Minute - directoryAge)
	}
	var reloads []int
	for minute := range 400 {
		now := start.Add(time.Duration(minute) * time.Minute)
		d.isReviewDue("/s", minute > 150 && minute <= 300, now)
		if retired, _ := d.retire(d.takeDue(), func(string) bool { return false }, now); len(retired) > 0 {
			reloads = append(reloads, minute)
		}
	}
	if !slices.Equal(reloads, []int{60, 120, 360}) {
		t.Errorf("services left in the minutes %v", reloads)
	}
}

func TestUsedOrReturnedDirectoryStays(t *testing.T) {
	now := time.Now()
	empty := record{"/s": {"named": now.Add(-2 * directoryAge), "back": now.Add(-2 * directoryAge)}}
	d := &directories{names: record{"/s": empty["/s"]}}
	if _, _, err := d.see("/s", []pool.Entry{{Key: "back/1"}}, false, now); err != nil {
		t.Fatal(err)
	}
	retired, _ := d.retire(empty, func(name string) bool { return name == "named" }, now)
	if len(retired) > 0 || d.makeRoom("/s", d.names["/s"], now) {
		t.Errorf("left: %v", d.of("/s"))
	}
}

func TestMentions(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	for name, text := range map[string]string{
		"main.cfg":   "use_backend rule if x\n  # use_backend old\nuse_backend be_old\nuse_backend %[path,map_beg(DIR/own.map,spare)]\n",
		"own.map":    "/a mapped\n",
		"pools.cfg":  "    default_backend first\nbackend old\n",
		"routes.map": "# lbsync route old.example blue=90 green=10\n",
		"nginx.conf": "http { include *.conf; }\n",
		"site.conf":  "server { location / { proxy_pass http://Proxied/; } }\n",
		"up.conf":    "upstream old {}\n",
		"lost.cfg":   "use_backend %[path,map(${MAPS}/own.map)]\n",
		"own.tmpl":   "",
	} {
		if err := os.WriteFile(at(name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	h := &haproxy.Settings{Config: at("pools.cfg"), RoutesMap: at("routes.map"), Check: config.Command{"haproxy", "-f", at("main.cfg"), "-f", "{file}"}}
	cfg := &config.Config{Targets: []config.Target{h, &nginx.Settings{Config: at("up.conf"), Check: config.Command{"sh", "-c", "nginx -t -c " + at("nginx.conf")}}}}
	m, err := readMentions(cfg)
	for _, name := range []string{"rule", "spare", "mapped", "first", "blue", "green", "proxied", "old"} {
		if err != nil || m.has(name) != (name != "old") {
			t.Errorf("%s is mentioned: %v, %v", name, m.has(name), err)
		}
	}
	h.Template = at("own.tmpl")
	if m, _ := readMentions(cfg); !m.has("old") {
		t.Error("a template may call the backend be_old")
	}
	for _, check := range []config.Command{{"my-check", "{file}"}, {"haproxy", "-f", at("elsewhere.cfg")}, {"haproxy", "-f", at("lost.cfg")}} {
		h.Template, h.Check = "", check
		if _, err := readMentions(cfg); err == nil {
			t.Errorf("%v: the operator's file was not missed", check)
		}
	}
	cfg.Targets = []config.Target{&nginx.Settings{Config: at("up.conf"), Check: config.Command{"nginx", "-c", at("site.conf")}}}
	if _, err := readMentions(cfg); err == nil {
		t.Error("the configuration of another nginx was accepted")
	}
}
