package certs

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
)

// A tlsPort serves one certificate for all names, whatever the outlet says.
type tlsPort struct {
	pair       atomic.Pointer[httpstest.Pair]
	hangsUp    atomic.Bool
	handshakes atomic.Int64
}

// listen opens a port that demands a client certificate.
func (r *rig) listen() *tlsPort {
	p := &tlsPort{}
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetCertificate: p.get, ClientAuth: tls.RequireAnyClientCert})
	must(r.t, err)
	r.t.Cleanup(func() { l.Close() })
	go p.serve(l)
	r.outlet.outcome.Listeners = []Listener{{Addr: netip.MustParseAddrPort(l.Addr().String())}}
	return p
}

func (p *tlsPort) serve(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		if !p.hangsUp.Load() {
			_, _ = conn.Read(make([]byte, 1))
		}
		conn.Close()
	}
}

func (p *tlsPort) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	p.handshakes.Add(1)
	pair := p.pair.Load()
	if pair == nil {
		return nil, errors.New("unreadable")
	}
	served := &tls.Certificate{PrivateKey: pair.Key}
	for _, cert := range pair.Chain() {
		served.Certificate = append(served.Certificate, cert.Raw)
	}
	return served, nil
}

func TestReportShowsWhatIsServed(t *testing.T) {
	r := newRig(t)
	port := r.listen()
	previous := r.issue("previous", "a.test")
	r.settle()
	current := r.issue("current", "a.test")
	expiredIssuer := staging.Certify(httpstest.NewCA("issuer"), time.Now().Add(-day))
	for i, c := range []struct {
		pair *httpstest.Pair
		want string
	}{
		{nil, " foreign:false fault:false loaded:false"},
		{new(r.pair("default", trusted, day, "other.test")), " foreign:false fault:false loaded:false"},
		{&previous, "previous foreign:false fault:false loaded:false"},
		{&current, "current foreign:false fault:false loaded:true"},
		{new(r.pair("own", staging, day, "a.test")), "own foreign:true fault:false loaded:true"},
		{new(r.pair("expired", staging, -day, "a.test")), "expired foreign:false fault:true loaded:true"},
		{new(r.pair("cut", expiredIssuer, day, "a.test")), "cut foreign:false fault:true loaded:true"},
	} {
		port.pair.Store(c.pair)
		r.outlet.outcome.Process = fmt.Sprint("process ", i)
		s := r.settle().Sites["a.test"]
		got := fmt.Sprintf("%s foreign:%t fault:%t loaded:%t", r.labels[s.ID], s.IsForeign, s.Fault != "", r.balancer.IsLoaded())
		if got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}

	port.hangsUp.Store(true) // It admits only a CDN, so the outlet's word counts.
	r.outlet.outcome.Process = "last"
	r.want("a.test=current>")
}

// In the middle of a reload, a handshake reaches a new worker while the old ones still accept visitors.
func TestNewCertificateCountsAfterTheReload(t *testing.T) {
	r := newRig(t)
	port := r.listen()
	port.pair.Store(new(r.issue("previous", "a.test")))
	r.want("a.test=previous>")
	r.outlet.outcome.ReloadReason = "new files"
	current := r.issue("current", "a.test")
	r.want("a.test=previous>")
	port.pair.Store(&current)
	r.outlet.outcome.Process = "a new worker"
	r.want("a.test=previous>")
	r.outlet.outcome.ReloadReason = ""
	r.want("a.test=current>")
}

func TestRemovalCountsAfterTheReload(t *testing.T) {
	r := newRig(t)
	r.upload("own", day, "a.test")
	r.want("a.test=own")
	r.outlet.outcome.ReloadReason = "fewer files"
	r.values[https.UploadedDir+"/a.test"] = https.Removed
	r.want("a.test=own")
	r.outlet.outcome.ReloadReason = ""
	r.want("")
}

func TestTimeWithoutLinesIsNoFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVerifier()
		sites := map[https.Name]plannedSite{"a.test": {file: file{id: "new"}}}
		v.verify(t.Context(), sites, Outcome{Process: "1"})
		time.Sleep(faultDelay)
		edited := Outcome{Process: "2", IsConfigured: true}
		v.verify(t.Context(), sites, edited)
		if v.sightings["a.test"].isStuck() {
			t.Error("it is stuck immediately after the operator has added the lines")
		}
		time.Sleep(faultDelay)
		v.verify(t.Context(), sites, edited)
		if !v.sightings["a.test"].isStuck() {
			t.Error("it is not stuck, although the lines have not helped")
		}
	})
}

func TestHandshakesAreFew(t *testing.T) {
	r := newRig(t)
	port := r.listen()
	var names []string
	for i := range 3 * sweepSize {
		names = append(names, fmt.Sprintf("n%d.w.test", i))
		r.publish(names[i])
	}
	wildcard := r.pair("wild", trusted, day, "*.w.test")
	port.pair.Store(&wildcard)
	r.store("/_https/uploaded", wildcard)
	r.settle()
	wantHandshakes := func(when string, want int) {
		t.Helper()
		port.handshakes.Store(0)
		r.balancer.update(t.Context())
		if got := port.handshakes.Load(); got != int64(want) {
			t.Errorf("%s: %d handshakes, want %d", when, got, want)
		}
	}
	wantHandshakes("idle", 0)
	r.outlet.outcome.Process = "2"
	wantHandshakes("after a reload", sweepSize)
	r.outlet.outcome.Process = "3"
	port.pair.Store(nil)
	wantHandshakes("after a reload that has lost the certificates", len(names)+1)
}

func TestOnlyOwnAddressesAreVisited(t *testing.T) {
	if isOwn(netip.MustParseAddr("203.0.113.77")) || !isOwn(netip.MustParseAddr("127.1.2.3")) {
		t.Error("a floating address may be another machine's, and a loopback address never is")
	}
}

// While a second process accepts visitors, a handshake with the new certificate proves nothing.
func TestStrayProcessConfirmsNoCertificate(t *testing.T) {
	r := newRig(t)
	stray := ""
	r.balancer.o.Stray = func() string { return stray }
	port := r.listen()
	port.pair.Store(new(r.issue("first", "a.test")))
	first := r.settle().Sites["a.test"].ID

	stray = "two masters"
	port.pair.Store(new(r.issue("second", "a.test")))
	if report := r.settle(); report.Sites["a.test"].ID != first || report.Error != stray {
		t.Errorf("with a stray process: %+v", report)
	}
	stray = ""
	if report := r.settle(); r.labels[report.Sites["a.test"].ID] != "second" || report.Error != "" {
		t.Errorf("without it: %+v", report)
	}
}
