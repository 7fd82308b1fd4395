//go:build linux

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/test/promises"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// A poolView counts time in answers, so that it stands still while the machine does. A host in a pool gives at least one in ten.
const (
	viewRate = 45 // requests a second
	// goneAfter is the number of answers by others after which a host has been let go, and missedAfter that after which it is missed.
	goneAfter, missedAfter = 60, 120
)

// A poolView sends requests through a load balancer, and knows from the answers which hosts get them. Once that is as expected, it has to
// stay so.
type poolView struct {
	t          *testing.T
	name, addr string
	transport  http.Transport
	sent       atomic.Int64

	mu    sync.Mutex
	hosts map[string]*hostExpectation // by name; guarded by mu
}

type hostExpectation struct {
	serves bool
	others int       // answers since its latest
	at     time.Time // of its first answer if it serves, otherwise of its last
	metAt  time.Time
}

func startPoolView(t *testing.T, b *testsite.Balancer, ip string) *poolView {
	t.Helper()
	v := &poolView{t: t, name: b.Name, addr: net.JoinHostPort(ip, b.Port), hosts: map[string]*hostExpectation{}}
	v.transport.DisableKeepAlives = true // A reload of nginx would close them.
	load := lbtest.StartLoad(t, b.Port, viewRate, func(c *http.Client) { c.Transport, c.Timeout = v, 3*hangPatience })
	t.Cleanup(func() {
		load.Stop()
		failures := load.Failures()
		for _, f := range failures[:min(len(failures), 10)] {
			t.Errorf("%s a request at %s has failed: %s", f.Began.Format(time.StampMilli), v.name, f.Text)
		}
		t.Logf("%d requests at %s, %d of them failed", load.Done(), v.name, len(failures))
	})
	return v
}

// RoundTrip sends every fourth request by the route.
func (v *poolView) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if r.URL.Host = v.addr; v.sent.Add(1)%4 == 0 {
		r.Host = laneName
	}
	began := time.Now()
	resp, err := v.transport.RoundTrip(r)
	if err == nil {
		v.see(resp.Header.Get(testsite.HostHeader), began)
	}
	return resp, err
}

func (v *poolView) see(answerer string, began time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	for name, e := range v.hosts {
		if e.others++; name == answerer {
			e.others = 0
		}
		switch isMet := !e.metAt.IsZero(); {
		case isMet && e.serves && e.others == missedAfter:
			v.t.Errorf("%s %s gets no more requests from %s", now.Format(time.StampMilli), name, v.name)
		case isMet && !e.serves && name == answerer && began.After(e.metAt):
			v.t.Errorf("%s %s gets requests from %s again", now.Format(time.StampMilli), name, v.name)
			e.metAt = time.Time{}
		case isMet:
		case name == answerer && e.serves:
			e.at, e.metAt = now, now
		case name == answerer:
			e.at = now
		case !e.serves && e.others == goneAfter:
			e.metAt = now
		}
	}
}

func (v *poolView) expect(host string, serves bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.hosts[host] = &hostExpectation{serves: serves, at: time.Now()}
}

func (v *poolView) excuse(host string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.hosts, host)
}

// await returns since when a host is as expected, and false if it is not by a deadline.
func (v *poolView) await(host string, deadline time.Time) (since time.Time, ok bool) {
	for ; ; time.Sleep(20 * time.Millisecond) {
		v.mu.Lock()
		e := *v.hosts[host]
		v.mu.Unlock()
		if !e.metAt.IsZero() || time.Now().After(deadline) {
			return e.at, !e.metAt.IsZero()
		}
	}
}

// hangKeys is the directory of the keys. Each round has its own, so that no later write hides a wrong value.
const hangKeys = "/hangs"

// prepareKeys connects clients to the first node. The function has each change a key twice, so that a node that hangs gets only the
// older change. An empty value is a deletion.
func (s *hangingSite) prepareKeys(k hangKind) (write func()) {
	var writers []func()
	for i, values := range [][2]string{{"old", "new"}, {"old", ""}, {"", "new"}} {
		key, c := fmt.Sprintf("%s/%d/client%d", hangKeys, s.rounds, i), s.connect(s.endpoints(s.first)...)
		s.writeKey(c, key, "first")
		writers = append(writers, func() { s.writeKey(c, key, values[0]); s.writeKey(c, key, values[1]); c.Close() })
		if k.withCurl {
			key, next := fmt.Sprintf("%s/%d/curl%d", hangKeys, s.rounds, i), s.connect(s.endpoints(s.first+1)...)
			s.writeKey(next, key, "first")
			giveUp := s.prepareCurl(key, values[0])
			writers = append(writers, func() { giveUp(); s.writeKey(next, key, values[1]); next.Close() })
		}
	}
	s.verifyKeys()
	return func() {
		var group sync.WaitGroup
		for _, w := range writers {
			group.Go(w)
		}
		group.Wait()
	}
}

func (s *hangingSite) writeKey(c *client.Client, key, value string) {
	s.check.Writing("", key, value, false)
	var err error
	if value == "" {
		_, err = c.Delete(s.t.Context(), key, client.DeleteOptions{})
	} else {
		_, err = c.Set(s.t.Context(), key, value, client.SetOptions{})
	}
	if noError(s.t, err); err == nil {
		s.check.Written(key, 0)
	}
}

// prepareCurl connects a plain HTTP client to the first node. The function sends a write, and closes the connection after a second.
func (s *hangingSite) prepareCurl(key, value string) (giveUp func()) {
	transport, url := &http.Transport{TLSClientConfig: s.site.TLS.Clone()}, s.site.Nodes[s.first].URL+"/v2/keys"+key
	resp, err := (&http.Client{Transport: transport}).Get(url)
	must(s.t, err)
	_, err = io.Copy(io.Discard, resp.Body)
	must(s.t, err, resp.Body.Close())
	r, err := http.NewRequest(http.MethodPut, url+"?value="+value, http.NoBody)
	must(s.t, err)
	if value == "" {
		r.Method = http.MethodDelete
	}
	return func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		if resp, err := transport.RoundTrip(r.WithContext(ctx)); err == nil {
			resp.Body.Close()
			s.t.Errorf("a node that hangs has responded: %s", resp.Status)
		}
	}
}

// verifyKeys waits until each node has caught up, and has the last acknowledged value of the keys of all rounds.
func (s *hangingSite) verifyKeys() {
	deadline := time.Now().Add(2 * hangPatience)
	for _, n := range s.site.Nodes {
		for wrong := s.wrongAt(n); wrong != ""; wrong = s.wrongAt(n) {
			if time.Now().After(deadline) {
				s.t.Fatal(wrong)
			}
			time.Sleep(time.Second / 4)
		}
	}
}

func (s *hangingSite) wrongAt(n *testsite.Node) string {
	c, err := client.New([]string{n.URL}, client.Options{TLS: s.site.TLS})
	must(s.t, err)
	defer c.Close()
	resp, err := c.Get(s.t.Context(), hangKeys, client.GetOptions{Recursive: true})
	switch {
	case err != nil:
		return err.Error()
	case resp.Outdated != 0:
		return n.Name + " is still outdated"
	}
	return s.check.Difference(promises.NewListing(n.Name, resp, time.Now(), time.Now()))
}
