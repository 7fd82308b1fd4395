//go:build linux

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// The five commands of docs/first-site.md and of the README set up a site with HTTPS on one machine, and print what those pages show.
// Then the site grows as docs/quickstart.md says, without a failed request. vm1 also runs the CA.
func TestFirstSite(t *testing.T) {
	runsMachines(t)
	s := newHTTPSSite(t, openDocument(t, "docs/first-site.md"))
	s.installPackage()
	s.startPebble("vm2")
	s.pointAt(shopName, "vm1")
	s.do("vm1", strings.Replace(schemeServer, "listen 8080", "listen 127.0.0.1:8080", 1))
	s.do("vm1", "systemctl enable --now haproxy")

	transcript := s.setsUpFirstSite()
	for line := range strings.Lines(fenced(t, "../README.md", "console")[0]) {
		if !strings.Contains(transcript, strings.TrimSpace(line)) {
			t.Errorf("the README has %q, but the first site has\n%s", line, transcript)
		}
	}
	s.prints("vm5", httpsVisit("vm1", shopName, "/"), "hello by https\n")
	s.wantPrinted(s.run("registry status"), s.take("text", "Status:").text)
	s.grows()
}

var (
	tokenSecret = regexp.MustCompile(`(rc-[a-z]+-)\S+`)
	tokenExpiry = regexp.MustCompile(`until \S+Z`)
)

// shortened leaves out tokens and dates, as the pages do.
func shortened(printed string) string {
	return tokenExpiry.ReplaceAllString(tokenSecret.ReplaceAllString(printed, "$1..."), "until ...")
}

// setsUpFirstSite runs the five commands, and returns them with their output.
func (s *httpsSite) setsUpFirstSite() string {
	s.t.Helper()
	var transcript strings.Builder
	run := func(b docBlock, flags string) string {
		s.t.Helper()
		printed := s.do("vm1", strings.TrimSpace(b.text)+flags+" 2>&1")
		transcript.WriteString(shortened("# " + b.text + printed))
		return printed
	}
	tokens := run(s.on("registry init\n", "vm1"), "")
	s.wantPrinted(shortened(tokens), s.take("text", "Node vm1").text)
	run(withPrintedToken(s.on("registry join", "vm1"), tokens), "")
	run(withPrintedToken(s.on("registry join", "vm1"), tokens), "")
	run(s.on("registry https enable", "vm1"), " --ca "+pebbleURL)
	routed := run(s.on("registry route set", "vm1"), "")
	s.wantPrinted(routed, s.take("text", shopName).text)
	return transcript.String()
}

// grows adds two nodes, a host and an nginx, and retires the application on vm1.
func (s *httpsSite) grows() {
	s.t.Helper()
	s.balancers = []string{"vm1"}
	s.startLoad(50, shopName)
	for _, name := range []string{"vm2", "vm3"} {
		s.do(name, s.do("vm1", "registry token create --role node"))
	}
	s.do("vm4", schemeServer+"\n"+s.do("vm1", "registry token create --role host --service web"))
	s.do("vm1", "systemctl disable --now rollcall-host; systemctl stop nginx; registry machines revoke host/vm1")
	s.do("vm3", "rm /usr/sbin/haproxy; systemctl enable --now nginx\n"+s.do("vm1", "registry token create --role balancer"))
	s.prints("vm5", httpsVisit("vm3", shopName, "/"), "hello by https\n")
	s.stopLoad()
	s.wantStatusOK()
}
