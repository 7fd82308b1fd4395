//go:build linux

package e2e

import (
	"strings"
	"time"

	"rollcall/internal/security/tlsfiles/tlstest"
)

// These steps of TestHTTPS check the released behaviour of rollcall-https.

// hurried runs a command of rollcall-https that gives up immediately instead of waiting.
func hurried(command string) string {
	return `bash -c 'sleep() { SECONDS=$((SECONDS + 60)); }; . /usr/bin/` + command + "'"
}

// failsSoon waits until a command of rollcall-https fails with a reason that lbsync reports.
func (s *httpsSite) failsSoon(name, command, want string) {
	s.t.Helper()
	s.eventually(name, hurried(command)+" >said 2>&1 || cat said", want)
}

// setsUp gets three certificates, and makes the usual mistakes on the way.
func (s *httpsSite) setsUp() {
	s.t.Helper()
	const add = "rollcall-https add " + shopName + " " + wwwName
	s.fails("vm1", add, "rollcall-https init EMAIL")
	s.do("vm2", "echo nonsense >>/etc/haproxy/frontend.cfg; cp /etc/haproxy/frontend.cfg .")
	s.do("vm1", "for port in 1 2; do rollcall-https init ops@example.com https://127.0.0.1:$port/dir; done")
	s.join = s.initOn("vm1")
	s.prints("vm1", "registry get /_https/first-url", ":1/dir")
	s.do("vm1", "registry rm /_https/first-url")
	if s.initOn("vm3") != s.join {
		s.t.Error("a second node prints another token")
	}
	s.fails("vm1", "rollcall-https add '*.example.com'", "invalid name")
	s.fails("vm1", s.join, "on a load balancer")
	s.fails("vm2", s.join+"x", "invalid token")
	s.failsSoon("vm2", s.join, "lbsync cannot add")
	s.fails("vm2", hurried(s.join), "is unchanged")
	s.do("vm2", "cmp frontend.cfg /etc/haproxy/frontend.cfg; sed -i /^nonsense/d /etc/haproxy/frontend.cfg")

	s.onBalancers(s.join + "\nsystemctl is-enabled rollcall-https-sync.timer" + stopTimer)
	s.do("vm1", "registry route set plain.example.com web")
	s.prints("vm1", add+" "+newName, newName+" has a new certificate")
	s.prints("vm1", add, "already")
	s.do("vm1", renewNow)
	s.wantIssued(3)
	s.wantLogged("set VALID by completed challenge", 3)
	s.onBalancers(syncNow)
	s.wantServed(shopName, wwwName, newName)
}

func (s *httpsSite) servesVisitors() {
	s.t.Helper()
	s.do("vm1", "registry route set "+shopName+" web --wait 30s")
	s.eventually("vm1", plainVisit+shopName, "308 https://shop.example.com/x")
	s.prints("vm1", plainVisit+"plain.example.com"+forgedScheme, "hello by http\n200")
	s.prints("vm1", httpsVisit("vm2", shopName, "/")+forgedScheme, "hello by https\n")
	s.prints("vm2", "curl -s --resolve '"+shopName+":443:[::1]' https://"+shopName, "hello by https\n")
	s.prints("vm1", "curl -s '10.0.0.2/.well-known/acme-challenge/<b>'", "hello")

	end := s.do("vm1", "date +%s -d \"$(registry get /_https/certs/"+shopName+" | openssl x509 -noout -enddate | cut -d= -f2)\"")
	s.prints("vm2", `printf '%.0f\n' $(curl -s 127.0.0.1:4002/metrics | sed -n 's/^rollcall_https_certificate_expiry.*"shop.* //p')`, end)
	if got := s.do("vm2", "rollcall-https sync"); got != "" {
		s.t.Errorf("without a change: %s", got)
	}

	s.do("vm1", "registry route rm plain.example.com")
	s.wantKeysHidden("vm1")
	s.fails("vm2", "registry get /_https/account | openssl pkey -passin file:/etc/rollcall/https/token", "Could not read")
}

// refusesDeadName checks that a failed add prints the CA's error, and leaves nothing to retry.
func (s *httpsSite) refusesDeadName() {
	s.t.Helper()
	s.fails("vm1", "rollcall-https add "+deadName, "add failed for: "+deadName+"\n")
	s.prints("vm1", "cat said", "connection refused")
	if got := s.do("vm1", "rollcall-https list; registry https ls; registry status"); strings.Contains(got, deadName) {
		s.t.Errorf("the name is left:\n%s", got)
	}
}

// removes takes a name away, with its redirect and its metrics.
func (s *httpsSite) removes() {
	s.t.Helper()
	if got := s.do("vm1", "rollcall-https remove "+newName+"\nrollcall-https list"); strings.Count(got, " expires ") != 2 {
		s.t.Errorf("want two names:\n%s", got)
	}
	s.do("vm2", syncNow)
	s.eventually("vm1", plainVisit+newName, "hello by http\n")
	s.eventually("vm2", "curl -s 127.0.0.1:4002/metrics | grep -c ^rollcall_https_certificate_expiry", "2\n")
}

// selfSigned prints a certificate with its key.
const selfSigned = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop.example.com -days 1 -keyout - 2>/dev/null"

// refusesBadValues checks that no bad value replaces a certificate. Nodes would repair them, but order nothing without a contact.
func (s *httpsSite) refusesBadValues() {
	s.t.Helper()
	const key, unchanged = "/_https/certs/" + shopName, "\ndiff -r certs /etc/rollcall/https/certs"
	const atFirstNode = "ROLLCALL_ENDPOINTS=https://10.0.0.1:4001 "
	encrypt := " | openssl pkey -aes256 -passout pass:" + strings.Fields(s.join)[2]
	s.do("vm2", "cp -r /etc/rollcall/https/certs .")
	s.do("vm1", "registry set /_https/enabled yes; registry rm /_https/email")
	s.do("vm1", "registry get "+key+" >good; sed '/BEGIN ENC/,$d' good >chain; sed -n '/BEGIN ENC/,$p' good >key")
	s.do("vm1", selfSigned+" -addext subjectAltName=DNS:"+shopName+" >own")
	for _, bad := range []struct{ command, reason string }{
		{"echo", "no certificate"},
		{"cat chain", "no encrypted key"},
		{"openssl x509 -in chain; cat key", "trust"},
		{"cat chain; openssl pkey -in own", "no encrypted key"},
		{"registry get /_https/certs/" + wwwName, "is not for"},
		{"openssl x509 -in own; cat own" + encrypt, "trust"},
	} {
		s.do("vm1", "{ "+bad.command+"; } | registry set "+key)
		s.failsSoon("vm2", "rollcall-https sync", bad.reason)
		s.do("vm2", unchanged)
	}
	s.do("vm1", "registry rm "+key)
	s.do("vm2", atFirstNode+"rollcall-https sync"+unchanged)
	s.prints("vm2", "ROLLCALL_ENDPOINTS=https://127.0.0.1:1 rollcall-https sync || echo unreachable"+unchanged, "unreachable")
	s.do("vm1", "registry set "+key+" <good; registry set /_https/email ops@example.com; registry rm /_https/enabled")
	s.wantStatusOK()
}

// replacesToken gets new keys, which the previous token does not open.
func (s *httpsSite) replacesToken() {
	s.t.Helper()
	s.do("vm1", "rollcall-https remove "+wwwName+"\nregistry rm /_https/account")
	s.join = s.initOn("vm1")
	s.do("vm2", s.join+stopTimer)
	s.do("vm1", renewNow)
	s.wantIssued(1)
	s.onBalancers(syncNow)
	s.wantServed(shopName)
	s.fails("vm3", "registry get /_https/certs/"+shopName+" | openssl pkey -passin file:/etc/rollcall/https/token", "Could not read")
}

// makeDue stores a certificate that is near its end.
func (s *httpsSite) makeDue(name string) {
	s.t.Helper()
	old := tlstest.NewCA(s.t, "old").Issue(s.t, tlstest.Cert{Name: name, End: time.Now().Add(10 * time.Minute)})
	value := "{ openssl x509 -in old; openssl pkey -in old -aes256 -passout pass:" + strings.Fields(s.join)[2] + "; }"
	s.do("vm1", saving("old", string(old.Cert)+string(old.Key))+value+" | registry set /_https/certs/"+name)
}

// renewsDeadName checks that the unit only reports a failed renewal, and that the command retries it.
func (s *httpsSite) renewsDeadName() {
	s.t.Helper()
	const failure = "renew failed for: " + deadName + "\n"
	const countOrders = "grep -c 'orders in the db' pebble.log"
	s.makeDue(deadName)
	s.eventually("vm3", "registry https ls", "connection refused")
	s.fails("vm3", "rollcall-https renew", failure)
	s.prints("vm1", "rollcall-https list | grep "+deadName, "is due")
	orders := s.do("vm1", countOrders)
	s.prints("vm3", renewNow+" || { journalctl --sync; journalctl -t rollcall-https; }", failure)
	s.prints("vm1", countOrders, orders)

	s.pointAt(deadName, "vm3")
	s.do("vm2", "systemctl kill --signal STOP rollcall-lbsync")
	s.prints("vm3", "rollcall-https renew", deadName+" has a new certificate")
	s.wantIssued(1)
	s.failsSoon("vm2", "rollcall-https sync", "sync failed for: "+deadName+"\n")
	s.do("vm2", "systemctl kill --signal CONT rollcall-lbsync\n"+syncNow)
}

// releasedNginxLines and releasedOwnLines are from the released manual.
const (
	releasedNginxLines = `listen 443 ssl;
ssl_certificate /etc/rollcall/https/certs/shop.example.com.pem;
ssl_certificate_key /etc/rollcall/https/certs/shop.example.com.pem;
proxy_set_header X-Forwarded-Proto $scheme;
`
	releasedOwnLines = `    bind :443 ssl crt /etc/ssl/private/site.pem
    http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]
`
)

// servesWithNginx makes vm5 a load balancer for vm1 with its own configuration, which gets the certificates that exist already.
func (s *httpsSite) servesWithNginx() {
	s.t.Helper()
	const site = "upstream web {\nserver 10.0.0.1:8080;\n}\nserver {\nlisten 80;\nlocation / { proxy_pass http://web; }\n}\n"
	s.do("vm5", saving("/etc/nginx/conf.d/site.conf", site)+"systemctl restart nginx\n"+s.do("vm1", "registry token create --role balancer"))
	s.do("vm5", "registry lbsync init --yes /etc/nginx/nginx.conf")
	s.do("vm5", saving("lines", releasedNginxLines)+s.join+` | grep '^  ' >>lines
sed -i '/^listen 80;/r lines' /etc/nginx/conf.d/site.conf; systemctl restart nginx`)
	s.balancers = []string{"vm5"}
	s.wantServed(shopName)
	const challenge = "/.well-known/acme-challenge/a_B-1"
	s.prints("vm1", "curl -s 10.0.0.5"+challenge, s.do("vm1", "curl -s -H Host:"+shopName+" 10.0.0.2"+challenge))
}

// servesOwnCertificate gives vm2 the frontend that it had before HTTPS, with a certificate of its own. A join leaves those alone.
func (s *httpsSite) servesOwnCertificate() {
	s.t.Helper()
	s.do("vm2", saving("lines", releasedOwnLines)+"cp certs/"+shopName+`.pem /etc/ssl/private/site.pem
sed -i -e /^nonsense/d -e '/bind :80/r lines' frontend.cfg; cp frontend.cfg /etc/haproxy/; systemctl restart haproxy`)
	s.prints("vm1", httpsVisit("vm2", shopName, "/")+" -H 'X-Forwarded-Proto: forged'", "hello by https\n")
	s.eventually("vm2", "registry https ls", "HAProxy has its own certificates")
	got := s.do("vm2", s.join+"\ncmp frontend.cfg /etc/haproxy/frontend.cfg")
	if !strings.Contains(got, `append "crt `) || strings.Contains(got, " ssl crt ") {
		s.t.Errorf("a second listener on port 443 would get half of the visitors:\n%s", got)
	}
}

// keepsFileInUse removes the name whose file nginx needs to start.
func (s *httpsSite) keepsFileInUse() {
	s.t.Helper()
	s.do("vm1", "rollcall-https remove "+shopName)
	s.failsSoon("vm5", "rollcall-https sync", "from /etc/nginx/conf.d/site.conf")
	s.do("vm5", "nginx -t")
}
