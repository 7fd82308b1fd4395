//go:build linux

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/lbsync/lbtest"
)

// httpsSite is the cluster of docs/https.md. vm1 is the node, and also runs Pebble. vm2, vm3 and vm4 are load balancers: vm3 is a second
// node too, and vm4 is like Red Hat without IPv6. vm5 is a host, and also sends the load. The machines have no route to any other network.
type httpsSite struct {
	*quickstart
	balancers []string // those that a step is for
	join      string   // the command that init has printed
}

const (
	shopName = "shop.example.com"
	wwwName  = "www.example.com"
	newName  = "new.example.com"
	// deadName is never validated: Pebble reuses one validation in a hundred, even if it is told to reuse none.
	deadName  = "dead.example.com"
	stopTimer = "\nsystemctl stop rollcall-https-sync.timer rollcall-https-sync.service"
	// syncNow stands in for the timer's next minute.
	syncNow = "systemctl start rollcall-https-sync"
)

// docs/https.md gets certificates from Pebble, which validates one name through each of two load balancers. A renewal reaches both
// without a failed request, and a third one that was down.
func TestHTTPS(t *testing.T) {
	runsMachines(t)
	for _, program := range []string{"lego", "pebble", "pebble-challtestsrv"} {
		lbtest.Program(t, program)
	}
	s := &httpsSite{quickstart: &quickstart{document: openDocument(t, "docs/https.md"), machines: newMachines(t, 5)}, balancers: []string{"vm2", "vm3", "vm4"}}
	s.startCluster()
	s.startPebble()
	s.setsUp()
	s.servesVisitors()
	s.refusesBadValues()
	s.do("vm1", "registry status")
	s.renews()
	s.removes()
	s.replacesToken()
	s.servesWithNginx()
	s.servesOwnCertificate()
	s.do("vm1", "rollcall-https remove "+shopName)
	s.eventually("vm5", "rollcall-https sync 2>&1 || nginx -t", "site.conf first")
	s.prints("vm3", "dpkg -P rollcall >&2; systemctl restart haproxy; find /etc/systemd /etc/rollcall -name 'rollcall-*' -o -name token | wc -l", "0\n")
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

// startCluster does what the quick start does. The web servers answer with the headers that name a scheme.
func (s *httpsSite) startCluster() {
	s.t.Helper()
	s.installPackage()
	server := strings.Replace(webServer, "from $(hostname)", `by \$http_x_forwarded_proto\$http_x_forwarded_ssl\$http_forwarded`, 1)
	s.runBlock(docBlock{where: "servers", text: server}, "vm1", "vm5")
	s.do("vm1", "registry init")
	s.do("vm5", strings.TrimSpace(s.do("vm1", "registry token create --role host --service web"))+" --port 8080")
	join := s.do("vm1", "registry token create --role balancer --reusable")
	s.runBlock(docBlock{where: "join", text: "systemctl enable haproxy\n" + join}, "vm2", "vm3")
	s.do("vm3", s.do("vm1", "registry token create --role node"))
	s.prints("vm4", likeRedHat+join, `delete "frontend main"`)
	s.prints("vm4", `sed -i '/^frontend main/,$d' /etc/haproxy/haproxy.cfg
printf '%s\n' '[Service]' Type=oneshot StandardOutput=file:/root/said '`+withoutIPv6+`' 'ExecStart=`+strings.TrimSpace(join)+`' >/run/systemd/system/join.service
systemctl start join; cat said`, "setsebool")
}

// startPebble starts the CA, with a DNS server that has one name for vm2 and one for vm3.
// A proxy adds Retry-After to its responses, because lego would otherwise sleep for five seconds for each name.
func (s *httpsSite) startPebble() {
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
	s.eventually("vm1", `curl -s -w '%{http_code}' -d '{"host": "www.example.com", "addresses": ["10.0.0.3"]}' 127.0.0.1:8055/add-a || true`, "200")
	s.eventually("vm1", "curl -s --cacert api-ca.pem https://127.0.0.1:15000/roots/0 | tee root.pem", "END CERTIFICATE")
	root := saving("root.pem", s.do("vm1", "cat root.pem"))
	s.runBlock(docBlock{where: "trust", text: root + "cat root.pem >>/etc/ssl/certs/ca-certificates.crt"}, "vm2", "vm3", "vm4", "vm5")
	s.do("vm3", saving("api-ca.pem", string(ca.PEM))+"cat api-ca.pem >>/etc/ssl/certs/ca-certificates.crt"+`
printf '%s\n' 'listen ca' 'bind 127.0.0.1:14000' 'server vm1 10.0.0.1:14000' >ca.cfg
haproxy -q -D -f ca.cfg`)
}

// initOn runs a block that ends with init, and returns the printed command. lego is installed already, and the CA is Pebble.
func (s *httpsSite) initOn(node string, b docBlock) string {
	s.t.Helper()
	b.text = strings.TrimSpace(strings.Replace(b.text, "apt-get install", "dpkg -s", 1)) + " https://127.0.0.1:14000/dir"
	return regexp.MustCompile(`rollcall-https join \S+`).FindString(s.runBlock(b, node))
}

// setsUp runs the first blocks of the document, and makes the usual mistakes on the way.
func (s *httpsSite) setsUp() {
	s.t.Helper()
	first, join, add := s.sh("apt-get install lego"), s.sh("rollcall-https join rc-https-...\n"), s.sh("rollcall-https add")
	if commands := strings.Count(first.text+join.text+join.text+add.text, "\n"); commands != 5 {
		s.t.Errorf("two load balancers take %d commands, and the document promises five", commands)
	}
	s.fails("vm1", "rollcall-https add "+shopName, "rollcall-https init EMAIL")
	if s.join = s.initOn("vm1", first); s.initOn("vm3", first) != s.join {
		s.t.Error("a second node prints another token")
	}
	// The test decides when renewals run.
	s.runBlock(docBlock{where: "nodes", text: "systemctl is-enabled rollcall-https-renew.timer\nsystemctl stop rollcall-https-renew.timer"}, "vm1", "vm3")
	s.fails("vm1", "rollcall-https add '*.example.com'", "invalid name")
	s.fails("vm1", s.join, "on a load balancer")
	s.fails("vm2", s.join+"x", "invalid token")
	s.fails("vm2", "echo nonsense >>/etc/haproxy/frontend.cfg; cp /etc/haproxy/frontend.cfg .; "+s.join, "is unchanged")
	s.do("vm2", "cmp frontend.cfg /etc/haproxy/frontend.cfg; sed -i /^nonsense/d /etc/haproxy/frontend.cfg")

	// The timers stay enabled, which vm4 shows when it boots.
	s.onBalancers(s.join + stopTimer)
	s.runBlock(add, "vm1")
	s.runBlock(s.sh("rollcall-https add "+newName), "vm1")
	s.prints("vm1", add.text, "already")
	s.do("vm1", "systemctl start rollcall-https-renew")
	s.wantIssued(3)
	s.prints("vm1", "grep -c 'set VALID by completed challenge' pebble.log", "3\n")
	s.fails("vm2", lostReload, "has not loaded the change for "+shopName)
	s.onBalancers(syncNow)
	s.wantServed(shopName, wwwName, newName)
}

// lostReload is a sync whose reload has no effect. Without its pauses, it gives up immediately.
const lostReload = `bash -c 'systemctl() { :; }; sleep() { SECONDS=$((SECONDS + 60)); }; . /usr/bin/rollcall-https sync'`

func (s *httpsSite) wantIssued(count int) {
	s.t.Helper()
	s.prints("vm1", "echo =$(grep -c 'Issued certificate serial' pebble.log)", fmt.Sprintf("=%d\n", count))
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

const (
	plainVisit   = "curl -s -w '%{http_code} %{redirect_url}' 10.0.0.2/x -H Host:"
	forgedScheme = " -H 'X-Forwarded-Proto: forged' -H 'X-Forwarded-Ssl: on' -H 'Forwarded: proto=forged'"
)

func (s *httpsSite) servesVisitors() {
	s.t.Helper()
	s.do("vm1", "registry route set "+shopName+" web --wait 30s")
	s.prints("vm1", plainVisit+shopName, "308 https://shop.example.com/x")
	s.prints("vm1", plainVisit+"plain.example.com"+forgedScheme, "hello by http\n200")
	s.prints("vm1", httpsVisit("vm2", shopName, "/")+forgedScheme, "hello by https\n")
	s.prints("vm2", "curl -s --resolve '"+shopName+":443:[::1]' https://"+shopName, "hello by https\n")
	s.prints("vm1", "curl -s '10.0.0.2/.well-known/acme-challenge/<b>'", "hello")

	end := s.do("vm1", "date +%s -d \"$(registry get /_https/certs/"+shopName+" | openssl x509 -noout -enddate | cut -d= -f2)\"")
	s.prints("vm2", `printf '%.0f\n' $(curl -s 127.0.0.1:4002/metrics | sed -n 's/^rollcall_https_certificate_expiry.*"shop.* //p')`, end)
	if got := s.do("vm2", "rollcall-https sync"); got != "" {
		s.t.Errorf("without a change: %s", got)
	}

	seen := s.do("vm5", "for key in $(registry ls -rp /_https | grep -v /$); do registry get $key; done") + s.do("vm1", "journalctl --sync; journalctl")
	if _, secret, _ := strings.Cut(s.join, "."); strings.Contains(seen, secret) ||
		strings.Count(seen, "PRIVATE KEY") != 8 || strings.Count(seen, "ENCRYPTED PRIVATE KEY") != 8 {
		s.t.Errorf("a host and the log must see only four encrypted keys:\n%s", seen)
	}
	s.fails("vm2", "registry get /_https/account | openssl pkey -passin file:/etc/rollcall/https/token", "Could not read")
}

// selfSigned prints a certificate with its key.
const selfSigned = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop.example.com -days 1 -keyout - 2>/dev/null"

// refusesBadValues checks that no bad value replaces a certificate.
func (s *httpsSite) refusesBadValues() {
	s.t.Helper()
	const key, unchanged = "/_https/certs/" + shopName, "\ndiff -r certs /etc/rollcall/https/certs"
	s.do("vm2", "cp -r /etc/rollcall/https/certs .")
	s.do("vm1", "registry get "+key+" >good; sed '/BEGIN ENC/,$d' good >chain; sed -n '/BEGIN ENC/,$p' good >key")
	for what, command := range map[string]string{
		"an empty value":     "echo",
		"no key":             "cat chain",
		"another key":        "cat chain; " + selfSigned + " | openssl pkey",
		"another name":       "registry get /_https/certs/" + wwwName,
		"no intermediate CA": "openssl x509 -in chain; cat key",
		"an unknown CA":      selfSigned,
	} {
		s.do("vm1", "{ "+command+"; } | registry set "+key)
		s.prints("vm2", "ROLLCALL_ENDPOINTS=https://10.0.0.1:4001 rollcall-https sync || echo refused "+what+unchanged, "refused")
	}
	s.do("vm1", "registry rm "+key)
	s.do("vm2", "ROLLCALL_ENDPOINTS=https://10.0.0.1:4001 rollcall-https sync"+unchanged)
	s.prints("vm2", "ROLLCALL_ENDPOINTS=https://127.0.0.1:1 rollcall-https sync || echo unreachable"+unchanged, "unreachable")
	s.do("vm1", "registry set "+key+" <good")
}

// renews has the second node renew two certificates that are near their end, under load and while vm4 is off. The first name is dead.
// Then vm4 boots.
func (s *httpsSite) renews() {
	s.t.Helper()
	vm4 := s.machines["vm4"]
	vm4.loses(docBlock{where: "vm4", text: "systemctl poweroff --force --force"})
	s.balancers = []string{"vm2", "vm3"}
	logs := s.startLoad()
	s.do("vm1", `curl -s -d '{"host": "`+deadName+`", "addresses": ["10.0.0.1"]}' 127.0.0.1:8055/add-a`)
	old := tlstest.NewCA(s.t, "old").Issue(s.t, tlstest.Cert{End: time.Now().Add(10 * time.Minute)})
	for _, name := range []string{deadName, shopName} {
		s.do("vm1", saving("old", string(old.Cert))+"cat old key | registry set /_https/certs/"+name+" --endpoints https://10.0.0.3:4001")
	}
	s.fails("vm3", "ROLLCALL_ENDPOINTS=https://10.0.0.3:4001 rollcall-https renew", "renew failed for: "+deadName+"\n")
	s.wantIssued(4)
	s.prints("vm1", "rollcall-https list | grep "+deadName, "is due")
	s.fails("vm2", lostReload, "has not loaded the change for "+shopName)
	for _, balancer := range s.balancers {
		s.fails(balancer, "rollcall-https sync", "sync failed for: "+deadName+"\n")
	}
	s.wantServed(shopName, wwwName)
	vm4.press()
	vm4.waitBooted()
	s.balancers = []string{"vm4"}
	s.wantServed(shopName, wwwName)
	s.do("vm5", "for log in vm*.log; do until [ $(wc -l <$log) -ge 100 ]; do sleep 0.1; done; done\nkill $(cat load.pid)")
	for _, log := range logs {
		s.t.Logf("%s: %d requests", log, s.wantAllOK(log))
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

// removes takes the dead name away, and a live one with its redirect and its metrics.
func (s *httpsSite) removes() {
	s.t.Helper()
	s.do("vm1", "rollcall-https remove "+deadName)
	if got := s.runBlock(s.sh("rollcall-https remove"), "vm1"); strings.Count(got, " expires ") != 2 {
		s.t.Errorf("want two names:\n%s", got)
	}
	s.do("vm2", syncNow)
	s.eventually("vm1", plainVisit+newName, "hello by http\n")
	s.prints("vm2", "curl -s 127.0.0.1:4002/metrics | grep -c ^rollcall_https_certificate_expiry", "2\n")
}

// replacesToken gets new keys, which the previous token does not open.
func (s *httpsSite) replacesToken() {
	s.t.Helper()
	s.do("vm1", "rollcall-https remove "+wwwName)
	s.join, s.balancers = s.initOn("vm1", s.sh("registry rm /_https/account")), []string{"vm2"}
	s.onBalancers(s.join + stopTimer)
	s.do("vm1", "systemctl start rollcall-https-renew")
	s.wantIssued(5)
	s.onBalancers(syncNow)
	s.wantServed(shopName)
	s.fails("vm3", "rollcall-https sync", "cannot decrypt")
}

// servesWithNginx makes vm5 a load balancer for vm1 with its own configuration, which gets the certificates that exist already.
func (s *httpsSite) servesWithNginx() {
	s.t.Helper()
	const site = "upstream web {\nserver 10.0.0.1:8080;\n}\nserver {\nlisten 80;\nlocation / { proxy_pass http://web; }\n}\n"
	s.do("vm5", saving("/etc/nginx/conf.d/site.conf", site)+"systemctl restart nginx\n"+s.do("vm1", "registry token create --role balancer"))
	s.do("vm5", "registry lbsync init --yes /etc/nginx/nginx.conf")
	s.do("vm5", saving("lines", s.take("nginx", "listen 443").text)+s.join+` | grep '^  ' >>lines
sed -i '/^listen 80;/r lines' /etc/nginx/conf.d/site.conf; systemctl restart nginx`)
	s.balancers = []string{"vm5"}
	s.wantServed(shopName)
	const challenge = "/.well-known/acme-challenge/a_B-1"
	s.prints("vm1", "curl -s 10.0.0.5"+challenge, s.do("vm1", "curl -s 10.0.0.2"+challenge))
}

// servesOwnCertificate gives vm2 the frontend that it had before HTTPS, with the document's lines. A join leaves those alone.
func (s *httpsSite) servesOwnCertificate() {
	s.t.Helper()
	s.do("vm2", saving("lines", s.take("haproxy", "    bind :443").text)+"cp certs/"+shopName+`.pem /etc/ssl/private/site.pem
sed -i -e /^nonsense/d -e '/bind :80/r lines' frontend.cfg; cp frontend.cfg /etc/haproxy/; systemctl restart haproxy`)
	s.prints("vm1", httpsVisit("vm2", shopName, "/")+" -H 'X-Forwarded-Proto: forged'", "hello by https\n")
	if got := s.do("vm2", s.join+"\ncmp frontend.cfg /etc/haproxy/frontend.cfg"); !strings.Contains(got, "to your bind line") || strings.Contains(got, " ssl crt ") {
		s.t.Errorf("a second listener on port 443 would get half of the visitors:\n%s", got)
	}
}
