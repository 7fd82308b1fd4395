package enroll_test

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/pool"
	"rollcall/internal/ops/drains"
	"rollcall/internal/security/access"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/quota"
	"rollcall/internal/server/direct"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

const (
	day       = 24 * time.Hour
	groupSize = 5
	// subnetSize is so small that most names are reused within days.
	subnetSize = 60
	// eventInterval replaces about six machines a day.
	eventInterval = 3 * time.Hour
	// clockError is how far the clocks of the operator and of the load balancer are ahead. Theirs is the test's clock.
	clockError = 9 * day
	entryTTL   = 15 * time.Second
	bootTime   = 2 * time.Second
)

// Two autoscaling groups share a subnet for a year, and their machines are named after their addresses. The node, the access rules, the
// drain commands and lbsync's choice of hosts are real. Machines check in and send heartbeats only around each event.
func TestYearOfAutoscaling(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		y := newYear(t)
		var sizes []int64 // at the end of each 30 days
		for i := range int(365 * day / eventInterval) {
			time.Sleep(eventInterval)
			y.beat()
			y.play()
			if (i+1)%int(30*day/eventInterval) == 0 {
				sizes = append(sizes, y.store.Stats().Bytes)
			}
		}
		records := len(y.node.Inventory().Machines)
		t.Logf("%d launches, %d inherited drains, %d records at the end; bytes by month: %v", y.launches, y.inherited, records, sizes)
		if before, after := slices.Max(sizes[5:8]), slices.Max(sizes[9:]); after > before+before/10 {
			t.Errorf("the store has grown from %d to %d bytes in the second half", before, after)
		}
		if records > subnetSize || y.inherited == 0 {
			t.Errorf("%d records, and %d inherited drains", records, y.inherited)
		}
	})
}

type instance struct {
	service string
	ip      netip.Addr
	cert    *x509.Certificate
}

func (m *instance) name() string { return "ip-" + strings.ReplaceAll(m.ip.String(), ".", "-") }
func (m *instance) key() string  { return string(enroll.EntryKey(m.service, m.name())) }

type year struct {
	t        *testing.T
	random   *rand.Rand
	store    *registry.Store
	node     *enroll.Service
	api      http.Handler // with the access rules
	inside   http.Handler // without
	operator *drains.Operator
	tokens   map[string]enroll.Secret
	running  []*instance
	revoked  []*x509.Certificate

	launches, inherited int
}

func (*year) now() time.Time { return time.Now().Add(-clockError) }

func (y *year) must(errs ...error) {
	y.t.Helper()
	if err := errors.Join(errs...); err != nil {
		y.t.Fatalf("%s: %v", y.now(), err)
	}
}

func newYear(t *testing.T) *year {
	t.Helper()
	y := &year{t: t, random: rand.New(rand.NewPCG(1, 2)), store: registry.New(registry.Options{}), tokens: map[string]enroll.Secret{}}
	y.store.Synced()
	text, errNew := pki.NewKey()
	key, errKey := pki.ParseKey(text)
	ca, errCA := pki.NewCA(key, y.now())
	log := slog.New(slog.DiscardHandler)
	book := quota.NewBook(y.store, registry.Limits{})
	control, err := access.New(access.Options{
		Rules: "../../cli/bootstrap/access.yaml", Log: log,
		Store: func() *registry.Store { return y.store }, Quota: func() *quota.Book { return book },
	})
	_, errPin := y.store.Put(enroll.Dir+"/ca", registry.PutOptions{Value: ca.Pin()})
	y.must(errNew, errKey, errCA, err, errPin)
	y.node = enroll.NewService(enroll.Options{
		CA: ca, Lifetime: enroll.DefaultLifetime, Store: y.store, Quota: book, Log: log,
		Members: func() []enroll.Member { return []enroll.Member{{Name: "n1"}} }, Audit: func(httpapi.Change) {},
	})
	control.Trust(y.node)
	y.api = httpapi.New(y.store, httpapi.Options{Access: control})
	y.inside = httpapi.New(y.store, httpapi.Options{})
	y.operator = &drains.Operator{
		Client: y.client(y), Reports: dirs.Reports, Name: "anna", Progress: io.Discard,
		Done: func(drains.Result) error { return nil },
	}
	for _, service := range []string{"web", "api"} {
		y.tokens[service] = y.createToken(service, 400*day)
		for range groupSize {
			y.launch(service, y.freeAddress())
		}
	}
	return y
}

var expiration = regexp.MustCompile(`"expiration":"[^"]+"`)

// RoundTrip reaches the node as an administrator, and gives the answer the times of the node's clock.
func (y *year) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := (&direct.Transport{Handler: y.inside}).RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	body = expiration.ReplaceAllFunc(body, func(field []byte) []byte {
		const layout = `"expiration":"` + time.RFC3339Nano + `"`
		at, _ := time.Parse(layout, string(field)) // The node has written it.
		return at.Add(-clockError).AppendFormat(nil, layout)
	})
	resp.Body = io.NopCloser(bytes.NewReader(body))
	resp.Header.Set("Date", y.now().UTC().Format(http.TimeFormat))
	return resp, err
}

func (y *year) client(transport http.RoundTripper) *client.Client {
	c, err := client.New([]string{"http://node"}, client.Options{Transport: transport})
	y.must(err)
	return c
}

func (y *year) admin() enroll.Admin { return enroll.Admin{Client: y.operator.Client} }

func (y *year) createToken(service string, ttl time.Duration) enroll.Secret {
	_, secret, err := y.admin().CreateToken(y.t.Context(), inventory.Token{Role: pki.Host, Services: []string{service}, Reusable: true}, ttl)
	y.must(err)
	return secret
}

func (y *year) freeAddress() netip.Addr {
	for {
		ip := netip.AddrFrom4([4]byte{10, 0, 0, byte(4 + y.random.IntN(subnetSize))})
		if !slices.ContainsFunc(y.running, func(m *instance) bool { return m.ip == ip }) {
			return ip
		}
	}
}

// beat has all machines check in and send a heartbeat, and the node sweep.
func (y *year) beat() {
	for _, m := range y.running {
		y.beatOne(m)
	}
	y.must(y.node.SweepAt(y.now()))
}

func (y *year) beatOne(m *instance) {
	var err error
	m.cert, err = y.node.CheckInAt(y.now(), m.cert, m.ip)
	y.must(err)
	_, err = y.clientOf(m).Set(y.t.Context(), m.key(), m.ip.String()+":80", client.SetOptions{TTL: entryTTL})
	y.must(err)
}

func (y *year) clientOf(m *instance) *client.Client {
	from := &http.Request{RemoteAddr: m.ip.String() + ":999", TLS: &tls.ConnectionState{PeerCertificates: []*x509.Certificate{m.cert}}}
	return y.client(&direct.Transport{Handler: y.api, From: from})
}

// play picks a machine, and has something happen to it.
func (y *year) play() {
	m := y.running[y.random.IntN(len(y.running))]
	ctx := y.t.Context()
	switch y.random.IntN(12) {
	case 0:
		y.reboot(m)
	case 1:
		y.drainBesideDeploy(m)
	case 2:
		y.jumpClock()
	case 3:
		y.must(y.operator.Drain(ctx, m.name(), drains.DrainOptions{}))
		y.shutDown(m)
		y.replace(m)
	case 4:
		_, err := y.admin().RevokeMachine(ctx, m.name())
		y.must(err)
		y.revoked = append(y.revoked, m.cert)
		y.replace(m)
	case 5, 6, 7: // It loses power.
		y.replace(m)
	default:
		y.shutDown(m)
		y.replace(m)
	}
}

func (y *year) shutDown(m *instance) {
	_, err := y.clientOf(m).Delete(y.t.Context(), m.key(), client.DeleteOptions{})
	y.must(err, y.node.CheckOutAt(y.now(), m.cert, false))
}

// replace launches a machine in place of one that is gone. Sometimes the other group gets its address first.
func (y *year) replace(gone *instance) {
	y.running = slices.DeleteFunc(y.running, func(m *instance) bool { return m == gone })
	i := slices.IndexFunc(y.running, func(m *instance) bool { return m.service != gone.service })
	if other := y.running[i]; y.random.IntN(5) == 0 {
		y.launch(other.service, gone.ip)
		y.shutDown(other)
		y.running = slices.DeleteFunc(y.running, func(m *instance) bool { return m == other })
	}
	y.launch(gone.service, y.freeAddress())
}

// launch joins a machine, which waits at most for the entry of its predecessor. It must get traffic, or the status must say what to do.
func (y *year) launch(service string, ip netip.Addr) {
	y.launches++
	time.Sleep(bootTime)
	m := &instance{service: service, ip: ip}
	var err error
	m.cert, err = y.node.JoinAt(y.now(), y.tokens[service], m.name(), service, ip)
	if err != nil {
		time.Sleep(entryTTL + time.Second)
		y.beat()
		m.cert, err = y.node.JoinAt(y.now(), y.tokens[service], m.name(), service, ip)
	}
	y.must(err)
	y.running = append(y.running, m)
	y.beatOne(m)
	if y.getsTraffic(m) {
		return
	}
	y.inherited++
	y.followStatus()
	if !y.getsTraffic(m) {
		mark, _, _ := drain.Get(y.t.Context(), y.operator.Client, m.name())
		own, _, _ := drain.Get(y.t.Context(), y.operator.Client, m.key())
		y.t.Fatalf("%s: %s gets no traffic; the marks are %s and %s", y.now(), m.key(), mark.Value(), own.Value())
	}
}

// getsTraffic asks a new lbsync.
func (y *year) getsTraffic(m *instance) bool {
	source, errSource := follow.NewRegistrySource([]string{"http://node"}, client.Options{Transport: y})
	services := map[string]config.Service{m.service: {Prefix: dirs.Services + "/" + m.service}}
	f, err := follow.New(&config.Config{Services: services}, follow.Options{Source: source})
	y.must(errSource, err)
	y.must(f.List(y.t.Context())...)
	return slices.ContainsFunc(f.Service(m.service).Snapshot().Pool.Servers, func(s pool.Server) bool {
		return s.Addr.Addr() == m.ip && s.State == pool.Up
	})
}

var undrainAdvice = regexp.MustCompile(`"registry undrain (\S+) --all"`)

func (y *year) followStatus() {
	snap, err := y.operator.Read(y.t.Context())
	joined, errJoined := y.admin().Inventory(y.t.Context())
	y.must(err, errJoined)
	for _, p := range new(status.Judge).Status(snap, status.Cluster{Inventory: joined}).Problems {
		if advice := undrainAdvice.FindStringSubmatch(p.Action); advice != nil && p.Severity == status.Degraded {
			y.must(y.operator.Undrain(y.t.Context(), advice[1], drains.UndrainOptions{All: true}))
		}
	}
}

// reboot takes five minutes, in which no other machine gets the name.
func (y *year) reboot(m *instance) {
	y.must(y.node.CheckOutAt(y.now(), m.cert, true))
	time.Sleep(5 * time.Minute)
	for service, token := range y.tokens {
		if _, err := y.node.JoinAt(y.now(), token, m.name(), service, y.freeAddress()); err == nil {
			y.t.Fatalf("%s: a host of %s has taken the name of %s, which reboots", y.now(), service, m.key())
		}
	}
	y.beat()
}

// drainBesideDeploy checks that neither a deploy nor lbsync ends a timed drain early, and that a new token ends no valid one.
func (y *year) drainBesideDeploy(m *instance) {
	ctx := y.t.Context()
	y.must(
		y.operator.Drain(ctx, m.key(), drains.DrainOptions{Mark: drain.Mark{Reason: "disk"}, For: 30 * time.Minute}),
		y.operator.Drain(ctx, m.key(), drains.DrainOptions{Mark: drain.Mark{Reason: "deploy"}}),
		y.operator.Undrain(ctx, m.key(), drains.UndrainOptions{Reason: "deploy"}),
	)
	if y.getsTraffic(m) {
		y.t.Fatalf("%s: the drain of %s has ended early", y.now(), m.key())
	}
	token := y.createToken(m.service, time.Hour)
	y.createToken(m.service, time.Hour)
	tokens, err := y.admin().Tokens(ctx)
	y.must(err)
	if !slices.ContainsFunc(tokens, func(t enroll.TokenState) bool { return t.ID == token.ID && t.State == "valid" }) {
		y.t.Fatalf("%s: a new token is not valid: %+v", y.now(), tokens)
	}
	time.Sleep(31 * time.Minute)
	y.beat()
	if !y.getsTraffic(m) {
		y.t.Fatalf("%s: the drain of %s has not ended", y.now(), m.key())
	}
}

// jumpClock sets the node's date a year ahead, for ten seconds or for hours. Meanwhile it refuses all certificates.
func (y *year) jumpClock() {
	before := y.node.Inventory().Machines
	for range 3 {
		y.must(y.node.SweepAt(y.now().Add(365 * day)))
		time.Sleep(cmp.Or(time.Duration(y.random.IntN(2))*time.Hour, 5*time.Second))
	}
	if after := y.node.Inventory().Machines; len(after) != len(before) {
		y.t.Fatalf("%s: of %d records, %d are left", y.now(), len(before), len(after))
	}
	for _, cert := range y.revoked {
		id, _ := pki.IdentityOf(cert)
		if y.now().Before(cert.NotAfter) && y.node.CheckRevoked(id) == nil {
			y.t.Fatalf("%s: the revoked certificate of %s is valid again", y.now(), id.Name)
		}
	}
	y.beat()
}
