package setup_test

import (
	"os"
	"strings"
	"testing"

	"rollcall/lbsync/lbtest"
)

// Debian starts nginx when it is installed, so the welcome page has the IPv6 port during the join.
func TestFreshNginxKeepsIPv6OfWelcomePage(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateNetwork(t) {
		return
	}
	sample := strings.Replace(debianSample, "listen", "listen [::]:80 default_server; listen", 1)
	f, dir := newFreshNginx(t, map[string]string{"sites-available/default": sample})
	f.Bind = ":80"
	lbtest.Start(t, lbtest.Program(t, "nginx"), "-c", f.File, "-g", "daemon off;")
	lbtest.Eventually(t, waitLimit, "nginx runs", func() bool {
		pid, _ := os.ReadFile(dir + "/pid")
		title, _ := os.ReadFile("/proc/" + strings.TrimSpace(string(pid)) + "/cmdline")
		return strings.HasPrefix(string(title), "nginx:")
	})
	carryOutNginx(t, f)
	if frontend := read(t, dir+"/conf.d/frontend.conf"); !strings.Contains(frontend, "listen [::]:80 default_server;") {
		t.Errorf("the frontend lacks IPv6:\n%s", frontend)
	}
}
