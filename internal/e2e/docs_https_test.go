//go:build linux

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"rollcall/internal/tlsfiles/tlstest"
	"rollcall/lbsync/lbtest"
)

// httpsSite is the cluster of docs/https.md. vm1 is the node, and also runs Pebble. vm2, vm3 and vm4 are load balancers. vm5 is a host, and
// also sends the load. The machines have no route to any other network.
type httpsSite struct {
	*quickstart
	balancers []string // those that a step is for
}

// legoFiles is the path of lego's certificate files, without their extensions.
const legoFiles = "/var/lib/lego/certificates/shop.example.com"

// docs/https.md gets a certificate from Pebble, which validates one name through each of two load balancers. A renewal reaches both
// without a failed request, and a third one that was down.
func TestHTTPS(t *testing.T) {
	runsMachines(t)
	for _, program := range []string{"lego", "pebble", "pebble-challtestsrv"} {
		lbtest.Program(t, program)
	}
	s := &httpsSite{&quickstart{document: openDocument(t, "docs/https.md"), machines: newMachines(t, 5)}, []string{"vm2", "vm3", "vm4"}}
	s.startCluster()
	s.startPebble()
	s.follow()
	first := s.wantServed()
	const plainVisit = "curl -s -o /dev/null -w '%{http_code} %{redirect_url}' -H 'Host: shop.example.com' 10.0.0.2"
	if got := s.do("vm1", plainVisit+"/x"); got != "308 https://shop.example.com/x" {
		t.Errorf("a visitor on port 80 gets %q", got)
	}
	if got := s.do("vm5", "registry get /certs/site 2>&1 || true"); !strings.Contains(got, "secrets: true") {
		t.Errorf("a host reads the key: %s", got)
	}
	s.refusesBadValues()
	s.do("vm1", "systemctl start https@renew")
	s.onBalancers("systemctl start https@install")
	if s.wantServed() != first {
		t.Error("renewed although the certificate is new")
	}
	s.do("vm1", "registry status") // No problems, although lego does not listen.
	s.renews(first)
}

func (s *httpsSite) onBalancers(commands string) {
	s.t.Helper()
	s.runBlock(docBlock{where: "load balancers", text: commands}, s.balancers...)
}

// saving returns the command that writes a file.
func saving(path, text string) string {
	return fmt.Sprintf("cat >%s <<'END-OF-FILE'\n%sEND-OF-FILE\n", path, text)
}

// startCluster does what the quick start does.
func (s *httpsSite) startCluster() {
	s.t.Helper()
	s.installPackage()
	s.do("vm5", webServer)
	s.do("vm1", "registry init")
	s.do("vm5", strings.TrimSpace(s.do("vm1", "registry token create --role host --service web"))+" --port 8080")
	s.onBalancers("systemctl enable haproxy\n" + s.do("vm1", "registry token create --role balancer --reusable"))
}

// startPebble starts the CA, with a DNS server that has one name for vm2 and one for vm3. Pebble reuses no validation.
// A proxy adds Retry-After to its responses, because lego would otherwise sleep for five seconds for each name.
func (s *httpsSite) startPebble() {
	s.t.Helper()
	ca := tlstest.NewCA(s.t, "pebble")
	pair := ca.Issue(s.t, tlstest.Cert{})
	s.do("vm1", saving("api.pem", string(pair.Cert)+string(pair.Key))+saving("api-ca.pem", string(ca.PEM))+`
cat api-ca.pem >>/etc/ssl/certs/ca-certificates.crt
echo '{"pebble": {"listenAddress": "127.0.0.1:14001", "managementListenAddress": "127.0.0.1:15000",
	"certificate": "api.pem", "privateKey": "api.pem", "httpPort": 80, "tlsPort": 443}}' >pebble.json
printf '%s\n' 'listen ca' 'mode http' 'bind 127.0.0.1:14000 ssl crt api.pem' 'http-response set-header Retry-After 1' \
	'server pebble 127.0.0.1:14001 ssl verify none' >ca.cfg
haproxy -q -D -f ca.cfg
pebble-challtestsrv -dns01 127.0.0.1:8053 -management 127.0.0.1:8055 -defaultIPv4 10.0.0.2 -defaultIPv6 '' -http01 '' -https01 '' -tlsalpn01 '' >&2 &
PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0 pebble -config pebble.json -dnsserver 127.0.0.1:8053 >pebble.log &`)
	s.eventually("vm1", `curl -s -w '%{http_code}' -d '{"host": "www.example.com", "addresses": ["10.0.0.3"]}' 127.0.0.1:8055/add-a || true`, "200")
	s.eventually("vm1", "curl -s --cacert api-ca.pem https://127.0.0.1:15000/roots/0 | tee root.pem", "END CERTIFICATE")
	root := saving("root.pem", s.do("vm1", "cat root.pem"))
	s.do("vm5", root)
	s.onBalancers(root + "cat root.pem >>/etc/ssl/certs/ca-certificates.crt")
}

// follow runs the blocks of the document. Only the URL of the CA is added.
func (s *httpsSite) follow() {
	s.t.Helper()
	s.runBlock(s.sh("echo 'secret_prefix"), "vm1")
	s.mergeSettings(s.take("yaml", "services:").text)
	renew := strings.Replace(s.sh("#!/bin/sh").text, "lego --path", "lego --server https://127.0.0.1:14000/dir --path", 1)
	s.do("vm1", saving("/usr/local/sbin/https-renew", renew))
	s.onBalancers(saving("/usr/local/sbin/https-install", s.sh("#!/bin/sh").text))
	s.runBlock(s.sh("chmod"), append([]string{"vm1"}, s.balancers...)...)
	s.runBlock(s.sh("systemctl start https@renew"), "vm1")
	log := s.do("vm1", "journalctl --sync; journalctl -o cat -u https@renew")
	if strings.Contains(log, "continuing without") || strings.Contains(log, "PRIVATE KEY") {
		s.t.Errorf("a failed wait or the key is in the log:\n%s", log)
	}
	s.runBlock(s.sh("systemctl start https@install"), s.balancers...)
	s.onBalancers(saving("https.cfg", s.take("haproxy", "    bind :443").text) +
		"sed -i '/bind :80/r https.cfg' /etc/haproxy/frontend.cfg\nsystemctl reload haproxy")
}

// mergeSettings edits the lbsync.yaml of the join. The document's rule replaces the one that allows all routes.
func (s *httpsSite) mergeSettings(yaml string) {
	s.t.Helper()
	service, rule, _ := strings.Cut(strings.TrimPrefix(yaml, "services:\n"), "routes:\n")
	s.onBalancers(saving("service.yaml", service) + saving("rule.yaml", rule) + `
sed -i -e '/^services:/r service.yaml' -e '/^routes:/r rule.yaml' -e '/^  - {domains:/d' -e 's/^    services: \[/&acme, /' /etc/rollcall/lbsync.yaml
systemctl reload rollcall-lbsync`)
}

// httpsVisit is the command that asks a load balancer for the site. It verifies the certificate.
func httpsVisit(balancer, name, path string) string {
	return fmt.Sprintf("curl -s --cacert root.pem --resolve %s:443:10.0.0.%s 'https://%[1]s%[3]s'", name, balancer[2:], path)
}

// wantServed waits until the load balancers serve both names with lego's latest certificate, and returns its serial number.
func (s *httpsSite) wantServed() string {
	s.t.Helper()
	serial := s.do("vm1", "openssl x509 -noout -serial -in "+legoFiles+".crt")
	for _, balancer := range s.balancers {
		s.eventually("vm1", "openssl s_client -connect 10.0.0."+balancer[2:]+":443 2>/dev/null | openssl x509 -noout -serial 2>&1 || true", serial)
		for _, name := range []string{"shop.example.com", "www.example.com"} {
			s.eventually("vm1", httpsVisit(balancer, name, "/")+" || true", "hello from vm5")
		}
	}
	return serial
}

// expiring prints a self-signed certificate for one day, with its key.
const expiring = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop.example.com -days 1 -keyout - 2>/dev/null"

// refusesBadValues checks that no bad value replaces the certificate.
func (s *httpsSite) refusesBadValues() {
	s.t.Helper()
	s.do("vm2", "cp /etc/ssl/private/site.pem good.pem")
	for what, command := range map[string]string{
		"a missing value":    "registry set /certs/site x; registry rm /certs/site",
		"an empty value":     "registry set /certs/site ''",
		"no key":             "registry set /certs/site <" + legoFiles + ".crt",
		"another key":        "{ cat " + legoFiles + ".crt; " + expiring + " | openssl pkey; } | registry set /certs/site",
		"no intermediate CA": "{ openssl x509 -in " + legoFiles + ".crt; cat " + legoFiles + ".key; } | registry set /certs/site",
		"an unknown CA":      expiring + " | registry set /certs/site",
	} {
		s.do("vm1", command)
		if got := s.do("vm2", "https-install >&2 || echo refused\ncmp good.pem /etc/ssl/private/site.pem || true"); got != "refused\n" {
			s.t.Errorf("%s: %q", what, got)
		}
	}
}

// renews brings the certificate close to its expiry, under load and while vm4 is off. Then vm4 boots.
func (s *httpsSite) renews(previous string) {
	s.t.Helper()
	vm4 := s.machines["vm4"]
	vm4.loses(docBlock{where: "vm4", text: "systemctl poweroff --force --force"})
	s.balancers = []string{"vm2", "vm3"}
	logs := s.startLoad()
	// Each wait for vm4 times out. The new name needs a route all the same.
	s.do("vm1", "sed -i 's/ 30s / 300ms /; s/www.example.com/& new.example.com/' /usr/local/sbin/https-renew")
	s.do("vm1", expiring+" >"+legoFiles+".pem\nsystemctl start https@renew")
	s.onBalancers("systemctl start https@install")
	if s.wantServed() == previous {
		s.t.Error("not renewed")
	}
	vm4.press()
	vm4.waitBooted()
	s.balancers = []string{"vm4"}
	s.wantServed()
	s.do("vm5", "for log in vm*.log; do until [ $(wc -l <$log) -ge 100 ]; do sleep 0.1; done; done\nkill $(cat load.pid)")
	for _, log := range logs {
		s.t.Logf("%s: %d requests", log, s.wantAllOK(log))
	}
	if got := s.do("vm1", "grep -c 'set VALID by completed challenge' pebble.log"); got != "5\n" {
		s.t.Errorf("validations of two names, and then of three: %s", got)
	}
}

// startLoad sends each load balancer POSTs on a kept connection and GETs on new ones. It returns the logs, with one status on each line.
func (s *httpsSite) startLoad() (logs []string) {
	s.t.Helper()
	for _, balancer := range s.balancers {
		for kind, flags := range map[string]string{"kept": "-d x", "new": "-H 'Connection: close'"} {
			log := balancer + "-" + kind + ".log"
			s.do("vm5", httpsVisit(balancer, "shop.example.com", "/[1-1000000]")+" "+flags+
				` --rate 50/s -o /dev/null -w '%{stderr}%{http_code}\n' 2>`+log+" & echo $! >>load.pid")
			logs = append(logs, log)
		}
	}
	return logs
}
