//go:build linux

package e2e

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"rollcall/lbsync/lbtest"
)

const forwardedLine = "check_header: [\"X-Forwarded-Proto: https\"]\n"

// serveStrictly answers as Django does in production. The result breaks its health page.
func (s *rootDir) serveStrictly() *atomic.Bool {
	isBroken := new(atomic.Bool)
	s.place.inside(func() {
		lbtest.Serve(s.t, ":8080", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Host != "shop.test":
				w.WriteHeader(http.StatusBadRequest)
			case r.Header.Get("X-Forwarded-Proto") != "https":
				http.Redirect(w, r, "https://shop.test"+r.URL.Path, http.StatusMovedPermanently)
			case r.URL.Path == "/":
				w.Header().Set("Set-Cookie", "sessionid=1")
			case r.URL.Path == "/health":
				http.Redirect(w, r, "/health/", http.StatusMovedPermanently)
			case r.URL.Path != "/health/":
				w.WriteHeader(http.StatusNotFound)
			case isBroken.Load():
				w.WriteHeader(http.StatusInternalServerError)
			}
		})
	})
	return isBroken
}

// Whoever follows the advice of each join gets a check that notices a broken application.
func TestJoinLeadsToTheApplication(t *testing.T) {
	runsLight(t)
	l := newClosedLab(t)
	node, host := l.newRented(1), l.newRented(4)
	node.run("init")
	isBroken := host.serveStrictly()
	join := node.invite("--role host --service web").Command + " --check /health"
	host.refuses(join+" --wait 1s", 5, "set it with --check-host")
	node.eventually("hosts web --json", "set it with check_host in register.d)")
	host.refuses(join+" --check-host shop.test --check /missing --wait 1s", 5, "To check only the port")
	host.says(join, "repeat this command with --check /health/")
	host.says(join+" --check / --wait 0", "gets the cookie sessionid")
	if out := host.run(join + " --check /health/"); strings.Contains(out, "Warning") {
		t.Errorf("a good check:\n%s", out)
	}
	host.refuses(join+" --check /health/ --check-host other.test", 1, "is up, and keeps its settings")
	isBroken.Store(true)
	node.eventually("get /services/web/vm4", "HTTP status 500")
}

// A host of an older release may pass its check only because of the redirect. No join takes it out.
func TestJoinKeepsOlderCheck(t *testing.T) {
	runsLight(t)
	l := newClosedLab(t)
	node, host := l.newRented(1), l.newRented(4)
	node.run("init")
	host.serveStrictly()
	join := node.invite("--role host --service web").Command + " --check /missing"
	host.run(join + " --no-start")
	const file = "etc/rollcall/register.d/web.yaml"
	older := strings.Replace(host.read(file), forwardedLine, "", 1) + "check_host: shop.test\n"
	host.write(file, older)

	host.says(join, "repeat this command with --check-header 'X-Forwarded-Proto: https'")
	host.refuses(join+" --check-header X-Forwarded-Proto:https", 1, "is up, and keeps its settings")
	if got := host.read(file); got != older {
		t.Errorf("the file has changed:\n%s", got)
	}
	if out := host.run(join + " --check-header X-Forwarded-Proto:https --check /health/"); strings.Contains(out, "Warning") {
		t.Errorf("a good check:\n%s", out)
	}
}
