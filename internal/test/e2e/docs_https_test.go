//go:build linux

package e2e

import (
	"strings"
	"testing"

	"rollcall/internal/security/tlsfiles/tlstest"
)

// The commands of docs/https.md and of rollcall-https work with the package and its units, without lego. They share one cluster, because
// its start takes long. vm3 is a second node too, and vm4 is a later load balancer, like Red Hat without IPv6.
func TestHTTPS(t *testing.T) {
	runsMachines(t)
	s := newHTTPSSite(t, openDocument(t, "docs/https.md"))
	s.installPackage()
	s.onAll("rm -f $(type -ap lego)")
	s.startCluster("vm3")
	s.startPebble("vm3")

	s.setsUp()
	s.servesVisitors()
	s.refusesDeadName()
	s.removes()
	s.refusesBadValues()
	s.replacesToken()
	s.renewsDeadName()

	s.enablesForRoutes()
	s.joinsLater()
	s.renewsWhileOff()
	s.uploads()

	s.servesWithNginx()
	s.servesOwnCertificate()
	s.keepsFileInUse()
	s.bootsWithoutRegistry()
	s.purges()
}

const blogName = "blog.example.com"

// enablesForRoutes runs the document's first blocks with a name that has no certificate yet. No visit is repeated after the wait.
func (s *httpsSite) enablesForRoutes() {
	s.t.Helper()
	s.do("vm1", strings.TrimSpace(s.sh("registry https enable").text)+" --ca "+pebbleURL)
	s.do("vm1", strings.ReplaceAll(s.sh("registry route set").text, shopName, blogName))
	for _, balancer := range s.balancers {
		s.prints("vm1", httpsVisit(balancer, blogName, "/")+" -w 'HTTP/%{http_version}'", "hello by https\nHTTP/2")
	}
	s.prints("vm1", plainVisit+blogName, "308 https://blog.example.com/x")
	s.prints("vm1", strings.TrimSpace(s.sh("registry https ls").text)+" | grep '^blog.* valid '", "2 of 2")
	s.wantIssued(1)
	s.do("vm1", "rollcall-https renew")
	s.wantIssued(0)
}

// withoutIPv6 makes a service's IPv6 sockets fail as they do on a kernel without IPv6.
const withoutIPv6 = "RestrictAddressFamilies=~AF_INET6"

// likeRedHat gives HAProxy the unit and the sample frontend of Red Hat's package.
const likeRedHat = `rm /etc/default/haproxy; mv /etc/debian_version /etc/redhat-release
mkdir -p /etc/sysconfig /etc/haproxy/conf.d
echo 'OPTIONS=""' >/etc/sysconfig/haproxy
sed -i 's|stats socket .*|stats socket /var/lib/haproxy/stats|; $a frontend main\n    bind *:5000' /etc/haproxy/haproxy.cfg
cat >/etc/systemd/system/haproxy.service <<'END'
[Service]
Type=notify
EnvironmentFile=/etc/sysconfig/haproxy
ExecStartPre=/usr/sbin/haproxy -f /etc/haproxy/haproxy.cfg -f /etc/haproxy/conf.d -c -q $OPTIONS
ExecStart=/usr/sbin/haproxy -Ws -f /etc/haproxy/haproxy.cfg -f /etc/haproxy/conf.d $OPTIONS
ExecReload=/usr/sbin/haproxy -f /etc/haproxy/haproxy.cfg -f /etc/haproxy/conf.d -c -q $OPTIONS
ExecReload=/bin/kill -USR2 $MAINPID
` + withoutIPv6 + `
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload
`

// joinsLater needs nothing but "registry join".
func (s *httpsSite) joinsLater() {
	s.t.Helper()
	join := s.do("vm1", "registry token create --role balancer --reusable")
	s.prints("vm4", likeRedHat+join, `delete "frontend main"`)
	s.prints("vm4", `sed -i '/^frontend main/,$d' /etc/haproxy/haproxy.cfg
printf '%s\n' '[Service]' Type=oneshot StandardOutput=file:/root/said '`+withoutIPv6+`' 'ExecStart=`+strings.TrimSpace(join)+`' >/run/systemd/system/join.service
systemctl start join; cat said`, "setsebool")
	s.prints("vm1", httpsVisit("vm4", shopName, "/")+forgedScheme, "hello by https\n")
	s.prints("vm1", httpsVisit("vm4", blogName, "/"), "hello by https\n")
	s.wantStatusOK()
}

// renewsWhileOff renews under load while vm4 is off. Then vm4 boots.
func (s *httpsSite) renewsWhileOff() {
	s.t.Helper()
	vm4 := s.machines["vm4"]
	vm4.loses(docBlock{where: "vm4", text: "systemctl poweroff --force --force"})
	s.startLoad(50, shopName)
	s.makeDue(shopName)
	s.eventually("vm1", "registry get /_https/certs/"+shopName, "SEALED KEY")
	s.wantIssued(1)
	vm4.press()
	vm4.waitBooted()
	s.balancers = []string{"vm2", "vm3", "vm4"}
	s.wantServed(shopName)
	s.stopLoad()
}

// uploadVisit asks vm4 for a name that only the uploaded wildcard covers.
var uploadVisit = httpsVisit("vm4", "any.example.org", "/") + " --cacert own-ca.pem"

func (s *httpsSite) uploads() {
	s.t.Helper()
	ca := tlstest.NewCA(s.t, "own")
	pair := ca.Issue(s.t, tlstest.Cert{Name: "*.example.org"})
	s.do("vm1", saving("own-ca.pem", string(ca.PEM))+saving("chain.pem", string(pair.Cert))+saving("key.pem", string(pair.Key)))
	s.runBlock(s.sh("registry https set"), "vm1")
	s.prints("vm1", uploadVisit, "hello by https\n")
	s.wantKeysHidden("vm1")
}

// bootsWithoutRegistry has vm4 serve from its files.
func (s *httpsSite) bootsWithoutRegistry() {
	s.t.Helper()
	vm4 := s.machines["vm4"]
	vm4.loses(docBlock{where: "vm4", text: "systemctl poweroff --force --force"})
	s.runBlock(docBlock{where: "nodes", text: "systemctl stop rollcall-registry"}, "vm1", "vm3")
	vm4.press()
	vm4.waitSystemd()
	s.eventually("vm4", "systemctl is-active --quiet haproxy && curl -s 127.0.0.1:4002/metrics || true", `{name="`+blogName)
	s.prints("vm1", httpsVisit("vm4", blogName, "/"), "hello by https\n")
	s.prints("vm1", uploadVisit, "hello by https\n")
	s.prints("vm1", strings.Replace(plainVisit, "10.0.0.2", "10.0.0.4", 1)+blogName, "308")
}

// purges leaves HAProxy what it needs to start, and no token.
func (s *httpsSite) purges() {
	s.t.Helper()
	s.do("vm3", "dpkg -P rollcall; systemctl restart haproxy")
	s.prints("vm3", "echo =$(find /etc/systemd /etc/rollcall -name 'rollcall-*' -o -name token)", "=\n")
	s.prints("vm1", httpsVisit("vm3", blogName, "/"), "hello by https\n")
}
