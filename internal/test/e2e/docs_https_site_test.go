//go:build linux

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/lbsync/lbtest"
)

// httpsSite is a cluster on five booted machines, which have no route to any other network. vm1 is a node, and also runs Pebble.
// vm2 and vm3 are load balancers. vm5 is a host, and also sends the load.
type httpsSite struct {
	*quickstart
	balancers []string // those that a step is for
	join      string   // the command that "rollcall-https init" has printed
	issued    int      // how many certificates Pebble should have issued
	logs      []string // of the load
}

const (
	shopName = "shop.example.com"
	wwwName  = "www.example.com"
	newName  = "new.example.com"
	// deadName fails from the start: Pebble reuses one validation in a hundred, even if it is told to reuse none.
	deadName  = "dead.example.com"
	pebbleURL = "https://127.0.0.1:14000/dir"

	// syncNow and renewNow stand in for the timers.
	syncNow   = "systemctl start rollcall-https-sync"
	renewNow  = "systemctl start rollcall-https-renew"
	stopTimer = "\nsystemctl stop rollcall-https-sync.timer rollcall-https-sync.service"

	plainVisit   = "curl -s -w '%{http_code} %{redirect_url}' 10.0.0.2/x -H Host:"
	forgedScheme = " -H 'X-Forwarded-Proto: forged' -H 'X-Forwarded-Ssl: on' -H 'Forwarded: proto=forged'"
)

func newHTTPSSite(t *testing.T, d *document) *httpsSite {
	t.Helper()
	lbtest.Program(t, "pebble")
	lbtest.Program(t, "pebble-challtestsrv")
	return &httpsSite{quickstart: &quickstart{document: d, machines: newMachines(t, 5)}, balancers: []string{"vm2", "vm3"}}
}

func (s *httpsSite) onAll(commands string) {
	s.t.Helper()
	s.runBlock(docBlock{where: "all machines", text: commands}, "vm1", "vm2", "vm3", "vm4", "vm5")
}

func (s *httpsSite) onBalancers(commands string) {
	s.t.Helper()
	s.runBlock(docBlock{where: "load balancers", text: commands}, s.balancers...)
}

// saving returns the command that writes a file.
func saving(path, text string) string {
	return fmt.Sprintf("cat >%s <<'END-OF-FILE'\n%sEND-OF-FILE\n", path, text)
}

// prints checks that the output of commands has a text.
func (s *httpsSite) prints(name, commands, want string) {
	s.t.Helper()
	if got := s.do(name, commands); !strings.Contains(got, want) {
		s.t.Errorf("%s: %s\nprints %q, want %q", name, commands, got, want)
	}
}

// fails checks that a command fails, and says why.
func (s *httpsSite) fails(name, command, want string) {
	s.t.Helper()
	s.prints(name, command+" >said 2>&1 || cat said", want)
}

// schemeServer starts a web server that answers with the headers that name a scheme.
var schemeServer = strings.Replace(webServer, "from $(hostname)", `by \$http_x_forwarded_proto\$http_x_forwarded_ssl\$http_forwarded`, 1)

// startCluster does what the quick start does.
func (s *httpsSite) startCluster(secondNode string) {
	s.t.Helper()
	s.runBlock(docBlock{where: "servers", text: schemeServer}, "vm1", "vm5")
	s.do("vm1", "registry init")
	s.do("vm5", strings.TrimSpace(s.do("vm1", "registry token create --role host --service web"))+" --port 8080")
	s.onBalancers(s.balancerJoin())
	s.do(secondNode, s.do("vm1", "registry token create --role node"))
}

func (s *httpsSite) balancerJoin() string {
	s.t.Helper()
	return "systemctl enable haproxy\n" + s.do("vm1", "registry token create --role balancer --reusable")
}

// startPebble starts the CA, with a DNS server that has one name for vm2 and one for vm3.
// A proxy adds Retry-After to its responses, because lego would otherwise sleep for five seconds for each name.
func (s *httpsSite) startPebble(secondNode string) {
	s.t.Helper()
	ca := tlstest.NewCA(s.t, "pebble")
	pair := ca.Issue(s.t, tlstest.Cert{})
	s.do("vm1", saving("api.pem", string(pair.Cert)+string(pair.Key))+saving("api-ca.pem", string(ca.PEM))+`
cat api-ca.pem >>/etc/ssl/certs/ca-certificates.crt
echo '{"pebble": {"listenAddress": "127.0.0.1:14001", "managementListenAddress": "127.0.0.1:15000",
	"certificate": "api.pem", "privateKey": "api.pem", "httpPort": 80, "tlsPort": 443}}' >pebble.json
printf '%s\n' 'listen ca' 'mode http' 'bind :14000 ssl crt api.pem' 'http-response set-header Retry-After 1' \
	'server pebble 127.0.0.1:14001 ssl verify none' >ca.cfg
haproxy -q -D -f ca.cfg
pebble-challtestsrv -dns01 127.0.0.1:8053 -management 127.0.0.1:8055 -defaultIPv4 10.0.0.2 -defaultIPv6 '' -http01 '' -https01 '' -tlsalpn01 '' >&2 &
PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0 pebble -config pebble.json -dnsserver 127.0.0.1:8053 >pebble.log &`)
	s.pointAt(wwwName, "vm3")
	s.pointAt(deadName, "vm1")
	s.eventually("vm1", "curl -s --cacert api-ca.pem https://127.0.0.1:15000/roots/0 | tee root.pem", "END CERTIFICATE")
	root := saving("root.pem", s.do("vm1", "cat root.pem"))
	s.onAll(root + "cat root.pem >>/etc/ssl/certs/ca-certificates.crt")
	s.do(secondNode, saving("api-ca.pem", string(ca.PEM))+"cat api-ca.pem >>/etc/ssl/certs/ca-certificates.crt"+`
printf '%s\n' 'listen ca' 'bind 127.0.0.1:14000' 'server vm1 10.0.0.1:14000' >ca.cfg
haproxy -q -D -f ca.cfg`)
}

// pointAt gives a name a machine's address in the CA's DNS.
func (s *httpsSite) pointAt(name, machine string) {
	s.t.Helper()
	record := fmt.Sprintf(`{"host": %q, "addresses": ["10.0.0.%s"]}`, name, machine[2:])
	s.eventually("vm1", "curl -s -w '%{http_code}' -d '"+record+"' 127.0.0.1:8055/{clear,add}-a || true", "200200")
}

// initOn runs "rollcall-https init", and returns the printed command. The test decides when the timer's unit runs.
func (s *httpsSite) initOn(node string) string {
	s.t.Helper()
	printed := s.do(node, "rollcall-https init ops@example.com "+pebbleURL)
	s.do(node, "systemctl is-enabled rollcall-https-renew.timer; systemctl stop rollcall-https-renew.timer")
	return regexp.MustCompile(`rollcall-https join \S+`).FindString(printed)
}

// waitReplicated waits until another node has the same certificates as vm1.
func (s *httpsSite) waitReplicated(node string) {
	s.t.Helper()
	const dump = `dump() { registry ls --sort /_https/certs "$@" | xargs -n1 registry get "$@"; }` + "\n"
	s.eventually("vm1", dump+"cmp -s <(dump) <(dump --endpoints https://10.0.0."+node[2:]+":4001) && echo same || true", "same")
}

// wantLogged checks how many lines of Pebble's log have a text.
func (s *httpsSite) wantLogged(text string, count int) {
	s.t.Helper()
	s.prints("vm1", "echo =$(grep -c '"+text+"' pebble.log)", fmt.Sprintf("=%d\n", count))
}

// wantIssued checks how many certificates Pebble has issued since the previous call.
func (s *httpsSite) wantIssued(count int) {
	s.t.Helper()
	s.issued += count
	s.wantLogged("Issued certificate serial", s.issued)
}

func (s *httpsSite) wantStatusOK() {
	s.t.Helper()
	s.do("vm1", "timeout 30 sh -c 'until registry status >/dev/null 2>&1; do sleep 0.3; done' || registry status")
}

// httpsVisit is the command that asks a load balancer for the site. It verifies the certificate.
func httpsVisit(balancer, name, path string) string {
	return fmt.Sprintf("curl -s --cacert root.pem --resolve %s:443:10.0.0.%s 'https://%[1]s%[3]s'", name, balancer[2:], path)
}

// wantServed waits until the load balancers serve names with their latest certificates.
func (s *httpsSite) wantServed(names ...string) {
	s.t.Helper()
	for _, name := range names {
		line := s.do("vm1", "registry get /_https/certs/"+name+" | sed -n 2p") // It has the serial number.
		for _, balancer := range s.balancers {
			s.eventually("vm1", httpsVisit(balancer, name, "/")+" -w '%{certs}' >page && grep -q 'hello by https' page && cat page || true", line)
		}
	}
}

// wantKeysHidden checks what a host reads from some nodes, their backups, and their logs.
func (s *httpsSite) wantKeysHidden(nodes ...string) {
	s.t.Helper()
	_, secret, _ := strings.Cut(s.join, ".")
	for _, node := range nodes {
		url := "https://10.0.0." + node[2:] + ":4001/v2/keys/_https?recursive=true"
		read := s.do("vm5", `dir=/var/lib/rollcall/host
curl -fsS --cacert /etc/rollcall/ca.pem --cert $dir/cert.pem --key $dir/key.pem `+url)
		backup := s.do(node, "mkdir -p backups; registry backup --keep 1 backups >&2; zcat -f backups/*")
		if !strings.Contains(read, "ENCRYPTED PRIVATE KEY") || !strings.Contains(backup, "ENCRYPTED PRIVATE KEY") {
			s.t.Errorf("%s: the encrypted keys are missing, so this check would miss a plain one too", node)
		}
		seen := read + backup + s.do(node, "journalctl --sync; journalctl")
		if strings.Contains(seen, secret) || strings.Count(seen, "PRIVATE KEY") != strings.Count(seen, "ENCRYPTED PRIVATE KEY") {
			s.t.Errorf("%s reveals the token or a private key", node)
		}
	}
}

// startLoad sends each load balancer POSTs on a kept connection, and GETs by plain HTTP that follow the redirect on a new one.
func (s *httpsSite) startLoad(perSecond int, names ...string) {
	s.t.Helper()
	const path = "/[1-1000000]"
	for _, name := range names {
		for _, balancer := range s.balancers {
			secure := httpsVisit(balancer, name, path)
			plain := strings.Replace(secure, "https://", "http://", 1) + " --resolve " + name + ":80:10.0.0." + balancer[2:]
			for kind, command := range map[string]string{"kept": secure + " -d x", "new": plain + " -L -H 'Connection: close'"} {
				log := balancer + "-" + name + "-" + kind + ".log"
				s.do("vm5", fmt.Sprintf("%s --rate %d/s", command, perSecond)+
					` -o /dev/null -w '%{stderr}%{scheme}%{http_code}\n' 2>`+log+" & echo $! >>load.pid")
				s.logs = append(s.logs, log)
			}
		}
	}
}

// stopLoad checks that each request has ended with status 200 by HTTPS.
func (s *httpsSite) stopLoad() {
	s.t.Helper()
	s.do("vm5", `for log in vm*.log; do until [ $(wc -l <$log) -ge 100 ]; do sleep 0.1; done; done
kill $(cat load.pid); sed -i s/^https//i vm*.log`)
	for _, log := range s.logs {
		s.t.Logf("%s: %d requests", log, s.wantAllOK(log))
	}
}
