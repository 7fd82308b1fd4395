package lbsync_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/lbtest/hostile"
)

// hostileKeys are keys as they stand in a URL's path. None of them is served, whatever its value is; those that the
// registry itself refuses, or that lead elsewhere, are not even seen.
var hostileKeys = []string{
	"fe1%0Ainclude%20/etc/evil", "fe1%3B", "fe1;", "fe1%20evil", "%7Bevil%7D", "%24%7BHOME%7D", "evil%23", "evil%0D", "evil%09", "evil%22", "evil'",
	"%D1%81%D0%B5", "%C3%A9vil", "%FF%FEevil", "evil%E2%80%A8", "evil%5C", "evil%2500", "evil%250A", "evil%60id%60", "%3Cevil%3E", "evil%7C", "*evil",
	strings.Repeat("e", 1025), strings.Repeat("evil", 1<<10), strings.Repeat("evil", 16<<10), "evil%00", "%2e%2e/evil", "..%2Fevil", "a/../../evil", "..",
}

// Hostile entries are written over HTTP into a real registry, all at once. Each
// is rejected for its own reason. Valid entries come, change and go meanwhile, and commands and files contain only
// these.
func TestInjectionByHTTP(t *testing.T) {
	t.Parallel()
	s := newBareSite(t)
	s.keepsFiles = true
	s.startHAProxy(t)
	s.service.Port = 8080
	s.addNginx(t)
	s.register(t, "one", "two")
	s.start(t)
	s.both(t, "one", "two")
	want := s.attack(t)
	s.quarantines(t, want)
	s.changeGoodOnes(t)
	s.quarantines(t, want)
	s.inSync(t)
	s.checkCommands(t)
	s.checkFiles(t, "kept-h", "h/haproxy.cfg", haproxyServer)
	s.checkFiles(t, "kept-n", "n/conf.d/frontends.conf", nginxServer)
	for _, target := range s.syncer.Stats().Targets {
		for step, n := range target.Failures {
			if n > 0 {
				t.Errorf("%s: %d failures to %s", target.Kind, n, step)
			}
		}
	}
}

// The stats and the log say why an entry is rejected, and the log stays short however long the entry is.
func TestRejectionIsExplained(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "b")
		r.timing.Relist, r.timing.Drift = time.Hour, time.Hour
		r.start(t)
		long := strings.Repeat("x", 64<<10)
		for reason, entry := range map[pool.Reason]pool.Entry{
			pool.ReasonKey:     {Key: long, Value: "127.0.0.2"},
			pool.ReasonTooLong: {Key: "a", Value: long},
			pool.ReasonSyntax:  {Key: "b", Value: long[:4096]},
			pool.ReasonAddress: {Key: "c", Value: "0.0.0.0"},
		} {
			before := len(r.log.String())
			r.registry.Set("/b", entry.Key, entry.Value)
			time.Sleep(time.Second)
			logged, n := r.log.String()[before:], r.syncer.Stats().Services[1].Rejected[reason]
			if n != 1 || !strings.Contains(logged, "reason="+string(reason)) || len(logged) > 2<<10 {
				t.Errorf("%s is counted %d times, with %d bytes of log: %.300s", reason, n, len(logged), logged)
			}
		}
	})
}

// both waits until both balancers send requests to exactly those.
func (s *site) both(t *testing.T, who ...string) {
	t.Helper()
	s.serves(t, s.haproxyPort, who...)
	s.serves(t, s.nginxPort, who...)
}

// attack writes everything hostile, and returns the reason for each key that is there then.
func (s *site) attack(t *testing.T) map[string]string {
	t.Helper()
	want := map[string]string{}
	values := maps.Clone(hostile.Values)
	values[string(pool.ReasonHostName)] = []string{"evil.example", "evil.example:80", `{"addr":"evil.example"}`}
	// Package pool tests the other addresses. If one got through here, a real load balancer would connect to it.
	values[string(pool.ReasonAddress)] = []string{"0.0.0.0:" + lbtest.FreePort(t)}
	for reason, list := range values {
		for i, value := range list {
			s.hostile(t, want, fmt.Sprintf("v/%s/%d", reason, i), value, pool.Reason(reason))
		}
	}
	s.hostile(t, want, "z/mapped", "[::ffff:"+strings.Replace(s.backends["two"].Addr, ":", "]:", 1), pool.ReasonDuplicate)
	for i, key := range hostileKeys {
		s.hostile(t, want, key, fmt.Sprintf("127.66.1.%d:1", i+1), pool.ReasonKey)
	}
	for i, key := range hostile.Keys {
		s.hostile(t, want, url.PathEscape(key), fmt.Sprintf("127.66.2.%d:1", i+1), pool.ReasonKey)
	}
	for _, key := range []string{"z/a", "z/b"} { // Two keys that would be one server of the same name.
		s.hostile(t, want, key, s.backends["two"].Addr, pool.ReasonDuplicate)
	}
	t.Logf("%d hostile entries got into the registry", len(want))
	if len(want) < 270 {
		t.Error("too many were refused by the registry itself")
	}
	return want
}

// hostile puts an entry and notes why it must be rejected, if it is there then.
func (s *site) hostile(t *testing.T, want map[string]string, path, value string, reason pool.Reason) {
	t.Helper()
	status := s.ask(t, http.MethodPut, "/frontends/"+path, url.Values{"value": {value}})
	key, err := url.PathUnescape(path)
	if err != nil {
		t.Fatal(err)
	}
	if status/100 == 2 {
		want[string([]rune(key))] = string(reason) // JSON has another character for each byte that is not UTF-8.
	}
}

// quarantines waits until exactly those entries are rejected, each for its reason.
func (s *site) quarantines(t *testing.T, want map[string]string) {
	t.Helper()
	var got map[string]string
	defer func() {
		if t.Failed() {
			t.Logf("rejected entries: -want +got\n%.4000s", cmp.Diff(want, got))
		}
	}()
	lbtest.Eventually(t, waitLimit, "the hostile entries are rejected", func() bool {
		got = map[string]string{}
		for _, h := range s.syncer.Status().Services[0].Hosts {
			if h.Verdict == guard.VerdictRejected {
				got[h.Key] = h.Reason
			}
		}
		return cmp.Equal(want, got)
	})
}

// changeGoodOnes has good entries come, change and go, among them one that becomes hostile and one with hostile text in
// fields that do not count.
func (s *site) changeGoodOnes(t *testing.T) {
	t.Helper()
	three := func(more string) {
		value := fmt.Sprintf(`{"addr":%q,"evil":"\n server evil 10.66.0.1:80;}","zone":"a","instance_id":"i-evil"%s}`, s.backends["three"].Addr, more)
		s.ask(t, http.MethodPut, "/frontends/three", url.Values{"value": {value}})
	}
	three(`,"maxconn":30`)
	s.both(t, "one", "two", "three")
	three(`,"state":"drain"`)
	s.both(t, "one", "two")
	three(`,"weight":50,"maxconn":20`)
	s.both(t, "one", "two", "three")
	for _, value := range []string{"10.66.0.1:80\nserver evil", "${HOME}", ""} {
		s.ask(t, http.MethodPut, "/frontends/one", url.Values{"value": {value}})
		lbtest.Eventually(t, waitLimit, "the last good value stands in", func() bool { return s.held() == 1 })
		s.both(t, "one", "two", "three")
		s.register(t, "one")
		lbtest.Eventually(t, waitLimit, "the good value is back", func() bool { return s.held() == 0 })
	}
	s.unregister(t, "three")
	s.both(t, "one", "two")
	lbtest.Eventually(t, waitLimit, "the removed server is deleted", func() bool { return s.syncer.Stats().Targets[0].Leaving == 0 })
}

// commandForms are all that lbsync may say to HAProxy, to the letter. NAME is a server's name and ADDR its address.
var commandForms = map[string]string{
	"session": `(?:prompt|set timeout cli 10)`,
	"info":    `show info`,
	"stat":    `show stat(?: (?:frontends|[0-9]+) [26] -1)?`,
	"traffic": `show stat -1 7 -1`,
	"cookies": `show stat -1 2 -1`,
	"state":   `show servers state(?: frontends)?`,
	"marker":  `get var proc\.rollcall_gen`,
	"add": `add server NAME ADDR id [1-9][0-9]{0,4} weight (?:0|[1-9][0-9]?|1[0-9]{2}|2[0-5][0-9]) pool-purge-delay 1s pool-max-conn -1 error-limit 10(?: maxconn [1-9][0-9]{0,6})? ` +
		`check inter 2s fastinter 500ms downinter 1s fall 2 rise 2`,
	"copy": `add server NAME\.check ADDR id [0-9]{5} check inter 2s fastinter 500ms downinter 1s fall 2 rise 2 weight 0 ` +
		`downinter 3ms inter 200ms fastinter 1h rise 1 fall 1000000`,
	"copy start": `(?:enable health NAME\.check|set server NAME\.check health up)`,
	"copy read":  `show stat -1 4 [0-9]{5}`,
	"copy del":   `del server NAME\.check`,
	"unchecked":  `set server NAME (?:state drain|health down)`,
	"health":     `enable health NAME`,
	"works":      `set server NAME health up`,
	"ready":      `set server NAME state ready`,
	"maint":      `set server NAME state maint`,
	"weight":     `set server NAME weight (?:0|[1-9][0-9]?|1[0-9]{2}|2[0-5][0-9])`,
	"maxconn":    `set maxconn server NAME [0-9]{1,7}`,
	"del":        `del server NAME`,
	"streams":    `show sess all`,
	"cut":        `shutdown sessions server NAME`,
	"cut old":    `shutdown session 0x[0-9a-f]+`,
	"proc":       `show proc`,
	"reload":     `reload`,
}

var forWorker = regexp.MustCompile(`^@![1-9][0-9]* ([^;]*); (.*\n)$`)

// The lines of servers in both files.
const (
	haproxyServer = `    server NAME ADDR id [1-9][0-9]{0,4} weight (?:0|[1-9][0-9]{0,2})(?: maxconn [1-9][0-9]{0,6})? check inter 2s fastinter 500ms downinter 1s fall 2 rise 2`
	nginxServer   = `    server ADDR weight=[1-9][0-9]{0,2}(?: max_conns=[1-9][0-9]{0,6})? max_fails=[03] fail_timeout=[15]s(?: down)?;`
)

// compiledForms has the results of form by their patterns.
var compiledForms sync.Map

// form makes a form of one server of the site into a regular expression for whole lines.
func form(text, addr, prefix string) *regexp.Regexp {
	name := prefix + "s_" + strings.ReplaceAll(addr, ":", "_")
	pattern := "^" + strings.NewReplacer("NAME", regexp.QuoteMeta(name), "ADDR", regexp.QuoteMeta(addr)).Replace(text) + "\n$"
	compiled, known := compiledForms.Load(pattern)
	if !known {
		compiled = regexp.MustCompile(pattern)
		compiledForms.Store(pattern, compiled)
	}
	return compiled.(*regexp.Regexp)
}

// fits tells whether a line is of a form, for one of the site's web servers.
func (s *site) fits(line, text, prefix string) bool {
	for _, b := range s.backends {
		if form(text, b.Addr, prefix).MatchString(line) {
			return true
		}
	}
	return false
}

// formOf names the form of a command, empty for none. One by way of the master may be for a certain worker.
func (s *site) formOf(command string) string {
	if parts := forWorker.FindStringSubmatch(command); parts != nil {
		if rest := parts[2]; rest != "quit\n" && s.formOf(rest) == "" {
			return ""
		}
		command = parts[1] + "\n"
	}
	for name, text := range commandForms {
		if s.fits(command, text, "frontends/") {
			return name
		}
	}
	return ""
}

// checkCommands fails the test for every command that is not of one of the forms.
func (s *site) checkCommands(t *testing.T) {
	t.Helper()
	seen := map[string]int{}
	for _, command := range append(s.relay.Commands(), s.master.Commands()...) {
		known := s.formOf(command)
		if known == "" {
			t.Errorf("lbsync said %q", command)
		}
		seen[known]++
	}
	if seen["add"] == 0 || seen["health"] == 0 || seen["ready"] == 0 || seen["reload"] == 0 {
		t.Errorf("commands seen: %v", seen)
	}
	t.Logf("commands: %v", seen)
}

var generation = regexp.MustCompile(`\b[0-9a-f]{16}\b`)

// checkFiles fails the test unless all files that lbsync has had checked, and the one that is in place, are the same but
// for their generations and the lines of good servers.
func (s *site) checkFiles(t *testing.T, kept, live, server string) {
	t.Helper()
	var paths []string
	lbtest.Eventually(t, waitLimit, "at least two files are checked", func() bool {
		paths, _ = filepath.Glob(filepath.Join(s.path(kept), "kept.*")) // The pattern is good.
		return len(paths) >= 2
	})
	want := s.withoutServers(t, s.path(live), server)
	if strings.Contains(want, "server s_") || !strings.Contains(want, "frontends") {
		t.Errorf("without its servers %s is\n%s", live, want)
	}
	files := 0
	for _, path := range paths {
		got := s.withoutServers(t, path, server)
		if strings.Contains(got, "server 127.0.0.1:1 down;") && !strings.Contains(got, "Written by registry lbsync") {
			continue // What was there before lbsync.
		}
		files++
		if got != want {
			t.Errorf("a file that was checked differs from %s: -in place +checked\n%s", live, cmp.Diff(want, got))
		}
	}
	t.Logf("%d files of %s", files, live)
}

// withoutServers is a file without the lines of good servers and without its generation.
func (s *site) withoutServers(t *testing.T, path, server string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	for line := range strings.Lines(string(text)) {
		if !s.fits(line, server, "") {
			out.WriteString(generation.ReplaceAllString(line, "GENERATION"))
		}
	}
	return out.String()
}
