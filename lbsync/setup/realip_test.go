package setup_test

import (
	"fmt"
	"strings"
	"testing"
)

// A repeated plan changes only the lines for the visitor's address, and HAProxy accepts each result.
func TestFreshReplacesRealIP(t *testing.T) {
	t.Parallel()
	f, dir := newFresh(t, "")
	carryOut(t, f)
	path := dir + "/frontend.cfg"
	own := strings.Replace(read(t, path), "    option forwardfor\n", "    option forwardfor\n    http-request deny if { path /secret }\n", 1)
	write(t, path, own)
	many := []byte("CF-Connecting-IP=2001:db8::/32")
	for i := range 200 {
		many = fmt.Appendf(many, ",10.0.%d.0/24", i)
	}
	for _, value := range []string{"proxy-protocol=10.1.0.0/24", string(many), "proxy-protocol=10.2.0.0/24", "proxy-protocol=::1", "none"} {
		f.RealIP = value
		if names, _ := carryOut(t, f); fmt.Sprint(names) != "[frontend.cfg]" {
			t.Errorf("%.40s changes %v", value, names)
		}
		for _, f.RealIP = range []string{value, ""} {
			if names, _ := carryOut(t, f); len(names) > 0 {
				t.Errorf("after %.40s, %.40q changes %v", value, f.RealIP, names)
			}
		}
	}
	if got := read(t, path); got != own {
		t.Errorf("none leaves:\n%s", got)
	}
	f.RealIP = "none"
	for says, text := range map[string]string{
		"your own accept-proxy": strings.Replace(own, "bind :80", "bind :80 accept-proxy", 1),
		"your own set-src":      strings.Replace(own, "deny if { path /secret }", "set-src req.hdr_ip(x-real-ip)", 1),
		"edit it as in":         strings.Replace(own, "frontend rollcall.http", "frontend mine\n    acl rc_front src ::1", 1),
	} {
		write(t, path, text)
		if _, err := f.Plan(t.Context()); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}
}
