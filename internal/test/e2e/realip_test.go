//go:build linux

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/realip"
	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// cloudIP is the address from which the proxies in front connect. newClient(cloudClient) also has it.
const (
	cloudIP     = "127.0.1.8"
	cloudClient = 8
	cloudRealIP = "proxy-protocol=" + cloudIP + "/32"
)

// startCloud starts a TCP load balancer. Each of its addresses leads to a server, which may be followed by options.
func startCloud(t *testing.T, servers map[string]string) {
	t.Helper()
	text := []byte("defaults\n mode tcp\n timeout connect 5s\n timeout client 30s\n timeout server 30s\n source " + cloudIP + "\n")
	for bind, server := range servers {
		text = fmt.Appendf(text, "listen %s\n bind %[1]s\n server lb %s\n", bind, server)
	}
	path := filepath.Join(t.TempDir(), "cloud.cfg")
	must(t, os.WriteFile(path, text, 0o600))
	lbtest.Start(t, "haproxy", "-db", "-f", path)
	for bind := range servers {
		pollSlowly(t, time.Minute, "the cloud listens", func() bool { return sendRaw(bind, 1, "") })
	}
}

// cloudBefore returns the port of a TCP load balancer for one server.
func cloudBefore(t *testing.T, b *testsite.Balancer, options string) (port string) {
	t.Helper()
	port = lbtest.FreePort(t)
	startCloud(t, map[string]string{"127.0.0.1:" + port: "127.0.0.1:" + b.Port + " " + options})
	return port
}

// sendRaw sends bytes from 127.0.1.LAST, and reports whether it has connected.
func sendRaw(addr string, last byte, data string) bool {
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, last)}}).Dial("tcp", addr)
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = io.WriteString(conn, data)
	return err == nil
}

// addAddressHost starts a host that answers with its service and with what it knows of the visitor.
func (s *site) addAddressHost(t *testing.T, service string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, service, " ", r.Header["X-Forwarded-For"])
	})}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { server.Close() })
	s.mustRun(t, "set", s.Prefix(service)+"/one", l.Addr().String())
	s.mustRun(t, "applied", s.Prefix(service)+"/one", "--healthy")
}

// seenAs returns the page, or the status or the error of a request that fails.
func seenAs(t *testing.T, c *http.Client, port, claim string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+port, http.NoBody)
	noError(t, err)
	req.Host = routedName
	if claim != "" {
		req.Header.Set("X-Forwarded-For", claim)
	}
	resp, err := c.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return fmt.Sprint(resp.Status, err)
	}
	return string(page)
}

func withRealIP(name, value string) testsite.BalancerOptions {
	return testsite.BalancerOptions{Name: name, JoinFlags: []string{"--real-ip", value}}
}

// The second load balancer joins without the flag. Its hosts, its rules and a canary see the visitor, whom only the cloud can name.
func TestRealIPByProxyProtocol(t *testing.T) {
	runsLight(t)
	s := startSite(t, twoServices)
	s.addBalancer(t, withRealIP("first", cloudRealIP))
	b := s.joinBalancer(t, withHAProxy)
	must(t, b.AddRule("http-request deny if { src 127.0.1.66 }"), b.Start(t.Context()))
	s.addAddressHost(t, defaultService)
	s.addAddressHost(t, nextService)
	port := cloudBefore(t, b, "send-proxy-v2")
	want := func(last int, port, part string) {
		t.Helper()
		if got := seenAs(t, newClient(last), port, "192.0.2.1"); !strings.Contains(got, part) {
			t.Errorf("visitor %d gets %q, want %q", last, got, part)
		}
	}
	want(7, port, "web [127.0.1.7]")
	want(7, cloudBefore(t, b, "send-proxy"), "web [127.0.1.7]")
	want(66, port, "403")
	want(7, b.Port, "web [127.0.1.7]")
	if got := seenAs(t, newClient(7), cloudBefore(t, b, "send-proxy source 127.0.1.9"), ""); strings.HasPrefix(got, "web") {
		t.Errorf("a stranger's PROXY header is accepted: %s", got)
	}

	s.mustRun(t, "route", "set", routedName, defaultService+"=50", nextService+"=50", "--wait=1m")
	canaries := 0
	for last := 100; last < 200; last++ {
		if strings.HasPrefix(seenAs(t, newClient(last), port, ""), nextService) {
			canaries++
		}
	}
	if canaries < 30 || canaries > 70 {
		t.Errorf("the canary gets %d of 100 visitors", canaries)
	}
}

// Only a CDN can name the visitor, and does so in each request of a connection.
func TestRealIPByHeader(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	b := s.addBalancer(t, withRealIP("lb", "X-Forwarded-For=2001:db8::/32,"+cloudIP))
	s.addAddressHost(t, defaultService)
	for _, isHTTP2 := range []bool{false, true} {
		for _, sender := range []int{7, cloudClient} {
			client := newClient(sender)
			transport := client.Transport.(*http.Transport)
			transport.DisableKeepAlives = false
			transport.Protocols = new(http.Protocols)
			transport.Protocols.SetUnencryptedHTTP2(isHTTP2)
			transport.Protocols.SetHTTP1(!isHTTP2)
			for _, c := range [][2]string{
				{"192.0.2.99, 192.0.2.1", "192.0.2.1"}, {"", cloudIP}, {"2001:db8::2", "2001:db8::2"}, {"192.0.2.99, unknown", cloudIP},
			} {
				want := map[int]string{7: "127.0.1.7", cloudClient: c[1]}[sender]
				if got := seenAs(t, client, b.Port, c[0]); got != "web ["+want+"]" {
					t.Errorf("client %d with %q and HTTP/2 %v gets %q, want %s", sender, c[0], isHTTP2, got, want)
				}
			}
			client.CloseIdleConnections()
		}
	}
}

// A site gets its cloud load balancer after the first join.
func TestRealIPByRepeatedJoin(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	b := s.addBalancer(t, withHAProxy)
	s.addAddressHost(t, defaultService)
	token := regexp.MustCompile(`rc-balancer-\S+`).FindString(s.run(t, "token create --role balancer"))
	repeat := func(says string, flags ...string) {
		t.Helper()
		args := []string{"join", s.Nodes[0].URL, "--token", token, "--root", b.Path(""), "--no-start"}
		code, out := outcome(b.Command(t.Context(), append(args, flags...)...))
		if code != 0 || !strings.Contains(out, says) {
			t.Errorf("join %v: exit %d, want %q in:\n%s", flags, code, says, out)
		}
	}
	repeat("registry set /_access/real-ip "+cloudRealIP, "--real-ip", cloudRealIP)
	b.Proxy.Reload()
	port := cloudBefore(t, b, "send-proxy")
	pollSlowly(t, time.Minute, "the visitor is seen", func() bool { return seenAs(t, newClient(7), port, "") == "web [127.0.1.7]" })
	s.mustRun(t, "set", "/_access/real-ip", "proxy-protocol="+cloudIP)
	repeat("As in the rest of the cluster")
	repeat("comes from the connection", "--real-ip", realip.None)
	repeat("differs from the cluster")
}

// The join that ends a difference does not warn of it, although lbsync reports the previous lines for a moment.
func TestRepeatedJoinOmitsTheEndedDifference(t *testing.T) {
	runsLight(t)
	l := newClosedLab(t)
	first := l.newRented(1)
	second := l.newRented(2)
	first.installHAProxy()
	second.installHAProxy()
	first.serve(":8080")
	first.run("init")
	first.run("join 10.0.0.1 --service web --port 8080 --token " + first.invite("--role host --service web").Token)
	join := first.invite("--role balancer --reusable").Command
	first.run(join + " --real-ip X-Real-IP=10.0.9.1,10.0.9.2")
	second.says(join+" --real-ip none", differs)

	out := second.run(join + " --real-ip x-real-ip=10.0.9.2,10.0.9.1")
	if strings.Contains(out, differs) || !strings.Contains(out, "use the same setting") {
		t.Errorf("the join prints:\n%s", out)
	}
	pollSlowly(t, time.Minute, "the rules are equal", func() bool { return !strings.Contains(first.run("status --all"), differs) })
}

func TestManualHasTheLinesOfRealIP(t *testing.T) {
	blocks := fenced(t, "guides/load-balancers.md", "haproxy")
	blocks = slices.DeleteFunc(blocks, func(block string) bool { return !strings.Contains(block, "acl rc_front") })
	for i, kind := range []string{"proxy-protocol", "X-Forwarded-For"} {
		source, err := realip.Parse(kind + "=10.0.9.0/24")
		must(t, err)
		if lines := "    " + strings.Join(source.HAProxyLines(), "\n    "); !strings.Contains(lines, strings.TrimSpace(blocks[i])) {
			t.Errorf("the manual has:\n%s\nthe join writes:\n%s", blocks[i], lines)
		}
	}
}

// The CA and the visitors reach the load balancer only through the cloud. lbsync's own handshakes come from a listed address, or do not.
func TestRealIPWithHTTPS(t *testing.T) {
	for name, value := range map[string]string{"narrow": cloudRealIP, "loopback": "proxy-protocol=127.0.0.0/8"} {
		t.Run(name, func(t *testing.T) {
			runsLight(t)
			testenv.Root(t)
			ca := startPebbleCA(t, "127.0.0.1", time.Hour)
			s := startSecuredSite(t, ca, testsite.Options{})
			options := withRealIP("lb", value)
			options.Bind = ca.balancerBind(2)
			b := s.site.addBalancer(t, options)
			s.balancers = append(s.balancers, securedBalancer{b, tlsVisitor{ca.balancerBind(1), ca.roots}})
			startCloud(t, map[string]string{
				ca.balancerBind(1): ca.balancerBind(2) + " send-proxy-v2", ca.balancerIP(1) + ":443": ca.balancerIP(2) + ":443 send-proxy-v2",
			})
			s.run(t, "applied /services/web/one")
			s.run(t, "https enable ops@example.com --ca "+ca.url)
			s.run(t, "route set shop.example.com web --wait 1m")
			s.wantServed(t, "http://shop.example.com")
			s.awaitExit(t, 0, "", "status")
		})
	}
}

// The status names the load balancers that disagree with their clouds, and none that only has scanners, TCP checks and rules.
func TestStatusNamesFrontendThatRefusesAll(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	lacking := s.addBalancer(t, withRealIP("lacking", cloudRealIP))
	idle := s.joinBalancer(t, testsite.BalancerOptions{Name: "idle"})
	closed := s.joinBalancer(t, withRealIP("closed", realip.None))
	must(t, idle.Start(t.Context()), closed.AddRule("http-request auth"), closed.Start(t.Context()))
	ports := []string{cloudBefore(t, lacking, "")}
	for name, option := range map[string]string{"v1": "send-proxy", "v2": "send-proxy-v2"} {
		ports = append(ports, cloudBefore(t, s.addBalancer(t, withRealIP(name, realip.None)), option))
	}
	s.addAddressHost(t, defaultService)
	for _, b := range []*testsite.Balancer{idle, closed} {
		sendRaw("127.0.0.1:"+b.Port, 9, "PROXY UNKNOWN\r\nGET / HTTP/1.0\r\n\r\n")
	}
	sendRaw("127.0.0.1:"+idle.Port, cloudClient, "GET / HTTP/1.0\r\n\r\n")
	var visitors sync.WaitGroup
	t.Cleanup(visitors.Wait)
	visitors.Go(func() {
		for sleep.For(t.Context(), 200*time.Millisecond) {
			for _, port := range append(ports, closed.Port) {
				seenAs(t, newClient(7), port, "")
			}
			for _, b := range []*testsite.Balancer{idle, closed} {
				sendRaw("127.0.0.1:"+b.Port, cloudClient, "")
				sendRaw("127.0.0.1:"+b.Port, 9, "\x16\x03\x01 a scanner\r\n\r\n")
			}
		}
	})
	const refuses = `: the frontend "rollcall.http" refuses all requests from ` + cloudIP
	var out string
	pollSlowly(t, time.Minute, "the status names three load balancers", func() bool {
		var code int
		code, out = s.ask(t.Context(), "status")
		return code != 0 && strings.Contains(out, "lacking"+refuses+": they lack") &&
			strings.Contains(out, "v1"+refuses+": they have") && strings.Contains(out, "v2"+refuses+": they have")
	})
	if strings.Count(out, "refuses all") != 3 {
		t.Errorf("the status blames a healthy load balancer:\n%s", out)
	}
}
