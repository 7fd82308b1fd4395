package setup_test

import (
	"os"
	"strings"
	"testing"

	"rollcall/internal/route/routetest"
)

// unluckyCheck is an nginx whose main file is being replaced during the first check of lbsync's file with routes. Later checks wait for
// the file "go", so that lbsync cannot try again before the operator reloads.
const unluckyCheck = `#!/bin/sh
cd DIR
if [ -e failed ]; then
	echo yes >held
	until [ -e go ]; do sleep 0.05; done
elif [ "$3" = DIR/nginx.conf ] && grep -q rollcall_route pools.conf; then
	mv nginx.conf away; nginx "$@"; code=$?; mv away nginx.conf
	touch failed
	exit $code
fi
exec nginx "$@"
`

// lbsync takes its file back when the check fails. The operator's reload works all the same.
func TestNginxEditedDuringCheck(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for name, isLater := range map[string]bool{"first": false, "later": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newOwnSite(t, "nginx")
			said := s.init(t, !isLater)
			write(t, s.File("bin/nginx"), strings.ReplaceAll(unluckyCheck, "DIR", s.Path))
			if err := os.Chmod(s.File("bin/nginx"), 0o700); err != nil {
				t.Fatal(err)
			}
			s.replace(t, "lbsync.yaml", `check: ["nginx"`, `check: ["`+s.File("bin/nginx")+`"`)
			if isLater {
				do(t, s.Path, said, "Send requests")
				said = strings.ReplaceAll(s.init(t, true), "/DIR", s.Path)
				s.addRouteKeys(t, said)
				if wait := "grep -q rollcall_route " + s.File("pools.conf"); !strings.Contains(said, wait) {
					t.Errorf("the steps lack %q", wait)
				}
			}
			s.Start(t)
			routetest.AddHost(t, s.registry, "web", "web2")
			s.runLbsync(t)
			s.Has(t, "held", "yes")
			if isLater {
				s.applyChanges(t, said)
			} else {
				do(t, s.Path, said, "Send requests")
			}
			reload(t, s.Path)
			s.Await(t, "shop.test/", "web")
			s.Write(t, "go", "")
			s.wantOwnRoutes(t)
		})
	}
}
