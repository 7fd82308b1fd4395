package page_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/server/page"
	"rollcall/lbsync/lbtest"
	"rollcall/registry"
)

// patience is more than a load balancer needs to notice a fault and report it.
const patience = 30 * time.Second

// says waits until the page has a text, and its verdict has a tone. The title begins with the verdict's word.
func (b *tab) says(tone, text string) {
	b.t.Helper()
	b.sees(text)
	lbtest.Eventually(b.t, patience, "the verdict is "+tone, func() bool {
		got := eval[[]string](b, `{ const v = document.querySelector("[role=status]");
			[v.className, v.children[0].textContent, document.title] }`)
		return got[0] == "verdict "+tone && strings.HasPrefix(got[2], got[1]+": ")
	})
}

// The verdict follows what happens to the visitors of a real HAProxy.
func TestFaults(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateProcesses(t) {
		return
	}
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c := nodetest.NewClient(t, n.URL())
	var servers []*httptest.Server
	var status atomic.Int32
	status.Store(http.StatusOK)
	for _, name := range []string{"fe1", "fe2", "fe3"} {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(status.Load())) }))
		s.Listener.Close()
		l, err := net.Listen("tcp", "127.0.0.1:"+lbtest.FreePort(t)) // Nobody else gets this port when the server is dead.
		if err != nil {
			t.Fatal(err)
		}
		s.Listener = l
		s.Start()
		t.Cleanup(s.Close)
		servers = append(servers, s)
		nodetest.Set(t, c, "/web/"+name, l.Addr().String())
	}
	dir := &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}
	dir.Write(t, "global.cfg", "global\n stats socket "+dir.File("r")+" level admin\n")
	dir.Write(t, "pools.cfg", "")
	haproxy := lbtest.StartHAProxy(t, dir.File("main.cfg"), lbtest.FreePort(t), "-f", dir.File("global.cfg"), "-f", dir.File("pools.cfg"), "-S", dir.File("m"))
	dir.Write(t, "lbsync.yaml", fmt.Sprintf(`{endpoints: [%q], name: lb1, listen: "127.0.0.1:0", services: {web: {prefix: /web}}, haproxy: [{config: %[2]s/pools.cfg, services: [web],
  runtime_socket: %[2]s/r, master_socket: %[2]s/m, check: [%[3]s, -c, -f, %[2]s/main.cfg, -f, %[2]s/global.cfg, -f, "{file}"]}]}`, n.URL(), dir.Path, lbtest.Program(t, "haproxy")))
	nodetest.RunLbsync(t, dir)
	b := open(t, n.URL())
	b.says("ok", "No requests in the last minute. The only load balancer serves 3 hosts.")
	port := lbtest.FreePort(t)
	dir.Write(t, "global.cfg", "global\n stats socket "+dir.File("r")+" level admin\nfrontend visitors\n bind 127.0.0.1:"+port+"\n default_backend web\n")
	haproxy.ReloadHAProxy(t)
	// visit sends requests until the page has a text. None are sent in between, so that none fails when a host dies.
	visit := func(text string) {
		t.Helper()
		lbtest.Eventually(t, 2*patience, "the page says "+text, func() bool {
			lbtest.Get(t.Context(), port)
			return strings.Contains(eval[string](b, "document.body.innerText"), text)
		})
	}
	visit("Requests succeed.")
	b.says("ok", "Requests succeed. The only load balancer serves 3 hosts.")

	nodetest.Set(t, c, "/web/a b", "127.0.0.9:9")
	nodetest.Set(t, c, "/web/portless", "127.0.0.9")
	nodetest.SetOK(t, n.URL()+"/v2/keys/_lbsync/web/lb2", "ttl=5&value="+report(t, "lb2", "/web"))
	servers[0].Close()
	b.sees("/web/a b: entry rejected: a key may contain only letters", "/web/portless: entry rejected: write the port",
		"lb2 does not report", "lb2 silent since",
		"/web/fe1: the load balancer's health check fails", "Connection refused")
	visit("Requests succeed at 1 of 2")
	b.says("unknown", "Requests succeed at 1 of 2 load balancers. 4 problems.")

	nodetest.Set(t, c, drain.Key("/web/fe1"), "")
	nodetest.Set(t, c, drain.Key("/web/fe2"), "")
	nodetest.Set(t, c, drain.Key("/web/fe3"), "")
	b.says("outage", "Requests to /web fail: no host is in service")
	b.sees("registry undrain /web/fe1 --all")
	nodetest.Remove(t, c, drain.Key("/web/fe2"))
	b.sees("no Requests to /web fail")
	visit("Requests succeed at 1 of 2")
	b.says("unknown", "Requests succeed at 1 of 2")
	status.Store(http.StatusInternalServerError) // The host still passes its check.
	visit("Requests to /web fail: most requests end in a 5xx")
	servers[1].Close()
	b.says("outage", "Requests to /web fail: the only host fails")
	haproxy.Kill(t)
	b.says("outage", "Requests to /web fail: no load balancer is running")
	b.sees("systemctl start haproxy")
}

// The page says so when its node hangs, and goes on when the node does.
func TestNodeHangs(t *testing.T) {
	t.Parallel()
	var hangs sync.RWMutex
	p := page.New(page.Options{Name: "n1", Store: registry.New(registry.Options{}), Reports: "/_lbsync", Ready: func() error {
		hangs.RLock()
		defer hangs.RUnlock()
		return nil
	}})
	b := open(t, "http://"+lbtest.Serve(t, "127.0.0.1:0", p.ServeHTTP))
	b.sees("live")
	func() {
		hangs.Lock()
		defer hangs.Unlock()
		b.sees("This registry node is not responding", "no live")
		if got := eval[string](b, `getComputedStyle(document.querySelector("main")).filter`); got != "grayscale(1)" {
			t.Errorf("stale data keeps its colours: %s", got)
		}
	}()
	b.sees("live", "no not responding")
}
