//go:build linux

package e2e

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"rollcall/lbsync/lbtest"
)

// lastWithLego is the release whose rollcall-https orders and installs the certificates itself.
const lastWithLego = "e629514d"

// A cluster that uses the released rollcall-https is upgraded and rolled back machine by machine, as docs/upgrade.md says. Certificates
// are renewed at each stage, and no visit fails.
func TestReleasedHTTPS(t *testing.T) {
	if *releasedCommit != lastWithLego {
		t.Skip("needs -released=" + lastWithLego + "; run make compat")
	}
	lbtest.Program(t, "lego")
	released := buildPackageOf(t, lastWithLego)
	t.Run("balancers_first", func(t *testing.T) {
		u := newHTTPSUpgrade(t, released)
		u.upgrade("vm2", "vm3", "vm1", "vm4")
		u.changesToken()
		u.rollsBack()
		u.stopLoad()
	})
	t.Run("nodes_first", func(t *testing.T) {
		u := newHTTPSUpgrade(t, released)
		u.upgrade("vm1", "vm4", "vm2", "vm3")
		u.enables()
		u.rollsBackAfterEnable()
		u.stopLoad()
	})
}

// buildPackageOf returns the Debian package of a commit, with a lower version than this tree's.
func buildPackageOf(t *testing.T, commit string) string {
	t.Helper()
	tree := t.TempDir()
	const script = `git -C ../../.. archive "$1" | tar -x -C "$2" && "$2/.ci/release" v0.0.1`
	vars := []string{"DIST=dist", "ARCHS=" + runtime.GOARCH, "FORMATS=deb", "SOURCE_DATE_EPOCH=1700000000"}
	must(t, runBuild(vars, "sh", "-euc", script, "sh", commit, tree))
	return filepath.Join(tree, "dist", "rollcall_0.0.1_"+runtime.GOARCH+".deb")
}

// An httpsUpgrade has the nodes vm1 and vm4, and the load balancers vm2 and vm3. Two names have a certificate, and a third only a route.
type httpsUpgrade struct {
	*httpsSite
	isUpgraded map[string]bool
	accounts   int // at Pebble
}

func newHTTPSUpgrade(t *testing.T, released string) *httpsUpgrade {
	t.Helper()
	runsMachines(t)
	u := &httpsUpgrade{httpsSite: newHTTPSSite(t, &document{t: t}), isUpgraded: map[string]bool{}, accounts: 1}
	for _, m := range u.machines {
		must(t, os.Link(released, filepath.Join(m.home, "released.deb")))
		must(t, os.Link(filepath.Join(releaseDir(t), "rollcall_0.1.0_"+runtime.GOARCH+".deb"), filepath.Join(m.home, "rollcall.deb")))
	}
	u.onAll("dpkg -i released.deb")
	u.startCluster("vm4")
	u.startPebble("vm4")
	u.initOn("vm1")
	u.join = u.initOn("vm4")
	u.onBalancers(u.join + stopTimer)
	u.do("vm1", "rollcall-https add "+shopName+" "+wwwName)
	u.do("vm1", "registry route set "+shopName+" web; registry route set "+newName+" web --wait 30s")
	u.wantRenewed(2)
	u.startLoad(5, shopName, wwwName)
	return u
}

// upgrade renews at each mixed stage. Nodes refuse a fourth renewal within a week.
func (u *httpsUpgrade) upgrade(machines ...string) {
	u.t.Helper()
	for _, name := range machines {
		u.t.Log("upgrading", name)
		u.do(name, "dpkg -i rollcall.deb")
		u.isUpgraded[name] = true
		u.runsTimers()
		if len(u.isUpgraded) < len(machines) {
			u.renews()
		}
		u.wantKeysHidden("vm1", "vm4")
		u.prints("vm1", plainVisit+newName+forgedScheme, "hello by http\n200")
		u.wantStatusOK()
	}
	if u.initOn("vm1") != u.join {
		u.t.Error("the upgrade has changed the token")
	}
}

// runsTimers checks that the units succeed, and that nothing has been ordered.
func (u *httpsUpgrade) runsTimers() {
	u.t.Helper()
	u.runBlock(docBlock{where: "nodes", text: renewNow}, "vm1", "vm4")
	u.wantRenewed(0)
}

// yearsLater runs the released script at a time when each certificate is due.
const yearsLater = `bash -c 'date() { command date -d "+9 years" "$@"; }; . /usr/bin/rollcall-https "$@"' bash `

// renews has each node renew one name, in the way of its version.
func (u *httpsUpgrade) renews() {
	u.t.Helper()
	for node, name := range map[string]string{"vm1": shopName, "vm4": wwwName} {
		if u.isUpgraded[node] {
			u.do(node, "registry https renew "+name+" --wait 1m")
		} else {
			u.prints(node, yearsLater+"add "+name, "has a new certificate")
		}
	}
	u.wantRenewed(2)
}

// wantRenewed checks the number of further orders, that no account was created, and that the load balancers serve the results.
func (u *httpsUpgrade) wantRenewed(count int) {
	u.t.Helper()
	u.waitReplicated("vm4")
	u.onBalancers(syncNow)
	u.wantServed(shopName, wwwName)
	u.wantIssued(count)
	u.wantLogged("orders in the db", u.issued)
	u.wantLogged("accounts in memory", u.accounts)
}

// changesToken has join replace the thumbprint in the released lines. The nodes then replace both certificates.
func (u *httpsUpgrade) changesToken() {
	u.t.Helper()
	u.do("vm1", "registry rm /_https/account")
	u.join = u.initOn("vm1")
	u.accounts++
	u.onBalancers(u.join + stopTimer)
	u.do("vm1", renewNow)
	u.wantRenewed(2)
}

// rollsBack also checks that the released script accepts this tree's token.
func (u *httpsUpgrade) rollsBack() {
	u.t.Helper()
	for _, name := range []string{"vm3", "vm2", "vm4", "vm1"} {
		u.t.Log("rolling back", name)
		u.do(name, "dpkg -i released.deb")
		u.isUpgraded[name] = false
		u.runsTimers()
	}
	u.onBalancers(u.join + stopTimer)
	u.renews()
	u.wantStatusOK()
}

// enables gets the route its certificate. vm5 becomes a load balancer that has never run the script.
func (u *httpsUpgrade) enables() {
	u.t.Helper()
	u.do("vm1", "registry https enable ops@example.com --wait 1m")
	u.wantRenewed(1)
	u.prints("vm1", "registry get /_https/certs/"+newName, "SEALED KEY")
	u.do("vm5", "dpkg -i rollcall.deb\n"+u.balancerJoin())
	u.balancers = append(u.balancers, "vm5")
	u.wantServed(shopName, wwwName, newName)
	u.do("vm1", "registry https enable ops@example.com --wait 1m")
	u.startLoad(5, newName)
}

// rollsBackAfterEnable has the script replace the one key that its token does not open. The CA validates that name at vm5.
func (u *httpsUpgrade) rollsBackAfterEnable() {
	u.t.Helper()
	u.do("vm1", "registry https disable")
	for _, name := range slices.Concat(u.balancers, []string{"vm4", "vm1"}) {
		u.do(name, "dpkg -i released.deb")
		u.isUpgraded[name] = false
	}
	u.wantKeysHidden("vm1", "vm4")
	u.fails("vm2", "rollcall-https sync", "sync failed for: "+newName+"\n")
	join := u.initOn("vm1")
	u.do("vm5", join+` | grep '^  ' >lines`+stopTimer+`
sed -i -e '/^frontend rollcall.http/r lines' -e '/rc_acme\|rc_stays/d' /etc/haproxy/frontend.cfg; systemctl reload haproxy`)
	u.eventually("vm1", "curl -s 10.0.0.5/.well-known/acme-challenge/any-name", "any-name.")
	u.pointAt(newName, "vm5")
	u.do("vm1", "rollcall-https renew")
	u.wantRenewed(1)
	u.wantServed(newName)
	u.wantStatusOK()
}
