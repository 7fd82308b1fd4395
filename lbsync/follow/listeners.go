package follow

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// A host that has registered an address of its balancer would get its own requests back, in a circle that fills all connections. One
// that has registered the registry's address would open it to the balancer's clients. So neither is a host's address, but for a service that
// balances the registry's nodes.

// listenersAge is how long the answer about listeners serves before the balancers' files are read again.
const listenersAge = 5 * time.Second

// listeners knows where the balancers, lbsync and the registry listen. It is safe for concurrent use.
type listeners struct {
	others    []listener // lbsync and the registry
	balancers []func() []string
	own       func() ([]net.Addr, error)
	// resolver looks up the host names of endpoints.
	resolver pool.Resolver

	mu       sync.Mutex // guards what follows
	latest   *listenerSet
	at       time.Time
	named    []namedListener
	lookedUp time.Time
}

// A namedListener is an endpoint with a host name, and the addresses that the name had last.
type namedListener struct {
	host string
	at   listener
	ips  []netip.Addr
}

const (
	// lookupAge is how long the addresses of endpoints serve.
	lookupAge = 30 * time.Second
	// lookupTimeout bounds the lookups: pools wait for them.
	lookupTimeout = 300 * time.Millisecond
)

func newListeners(cfg *config.Config, o Options) *listeners {
	l := &listeners{own: net.InterfaceAddrs, resolver: o.Resolver, balancers: o.Balancers}
	endpoints := slices.Clone(cfg.Endpoints)
	for _, s := range cfg.Services {
		if s.Remote != nil {
			endpoints = append(endpoints, s.Remote.Endpoints...)
		}
	}
	for _, endpoint := range endpoints {
		host, at := endpointListener(endpoint)
		at.isNode = true
		if host == "" {
			l.others = append(l.others, at)
		} else {
			l.named = append(l.named, namedListener{host: host, at: at})
		}
	}
	for _, addr := range append([]string{cfg.Listen}, o.Closed...) {
		l.others = append(l.others, parseListener(addr))
	}
	return l
}

// Listening returns what tells whether the registry listens at an address, or a balancer at one of addrs. No entry can have it.
func Listening(ctx context.Context, endpoints, addrs []string) func(netip.AddrPort) bool {
	balancer := func() []string { return addrs }
	l := newListeners(&config.Config{Endpoints: endpoints}, Options{Resolver: net.DefaultResolver, Balancers: []func() []string{balancer}})
	set := l.current(ctx)
	return func(addr netip.AddrPort) bool { return set.has(addr, false) }
}

// current returns what is known now. The answer is the same pointer for as long as nothing has changed.
func (l *listeners) current(ctx context.Context) *listenerSet {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.latest != nil && time.Since(l.at) < listenersAge {
		return l.latest
	}
	next := &listenerSet{listeners: append(slices.Clone(l.others), l.lookUpLocked(ctx)...)}
	for _, of := range l.balancers {
		for _, addr := range of() {
			next.listeners = append(next.listeners, parseListener(addr))
		}
	}
	addrs, _ := l.own() // Without an answer, only loopback addresses count as this machine's.
	for _, addr := range addrs {
		if ip, err := netip.ParsePrefix(addr.String()); err == nil {
			next.own = append(next.own, ip.Addr().Unmap())
		}
	}
	if l.latest == nil || !slices.Equal(l.latest.listeners, next.listeners) || !slices.Equal(l.latest.own, next.own) {
		l.latest = next
	}
	l.at = time.Now()
	return l.latest
}

// lookUpLocked returns where the endpoints with host names listen. A name that cannot be resolved keeps its last addresses.
func (l *listeners) lookUpLocked(ctx context.Context) (found []listener) {
	if time.Since(l.lookedUp) >= lookupAge {
		l.lookedUp = time.Now()
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		var group sync.WaitGroup
		for i := range l.named {
			group.Go(func() {
				if ips, err := l.resolver.LookupNetIP(ctx, "ip", l.named[i].host); err == nil {
					slices.SortFunc(ips, netip.Addr.Compare)
					l.named[i].ips = ips
				}
			})
		}
		group.Wait()
	}
	for _, n := range l.named {
		for _, ip := range n.ips {
			found = append(found, n.at.of(ip))
		}
	}
	return found
}

// A listenerSet is what listens, and the addresses of this machine's interfaces.
type listenerSet struct {
	listeners []listener
	own       []netip.Addr
}

// has tells whether something listens at an address, with exceptNodes something else than a node of the registry.
func (s *listenerSet) has(addr netip.AddrPort, exceptNodes bool) bool {
	ip := addr.Addr()
	own := ip.IsLoopback() || slices.Contains(s.own, ip)
	return slices.ContainsFunc(s.listeners, func(l listener) bool {
		return (!exceptNodes || !l.isNode) && l.first <= addr.Port() && addr.Port() <= l.last && (l.ip == ip || own && !l.ip.IsValid())
	})
}

// A listener is an address with its ports, from first to last. Without an IP it is any of this machine's. The zero value listens
// nowhere: no server has the port 0.
type listener struct {
	ip          netip.Addr
	first, last uint16
	isNode      bool // whether it is an endpoint of the registry
}

// tcpPrefix matches what HAProxy has before the "@" of a TCP address.
var tcpPrefix = regexp.MustCompile(`^(?:stream\+)?(?:ip|ipv[46]|(?:mp)?tcp[46]?)$`)

// parseListener reads an address as balancers write it: 10.0.0.1:80, ipv4@10.0.0.1:80-89, *:80, :::80, [::]:80, 80, 10.0.0.1. A host
// name is any address of this machine. What is no address listens nowhere.
func parseListener(s string) listener {
	if at := strings.IndexByte(s, '@'); at >= 0 {
		if !tcpPrefix.MatchString(s[:at]) {
			return listener{} // A path, a file descriptor, or UDP.
		}
		s = s[at+1:]
	}
	host, ports := "", s
	if colon := strings.LastIndexByte(s, ':'); colon >= 0 && !strings.HasSuffix(s, "]") {
		host, ports = s[:colon], s[colon+1:]
	} else if strings.Trim(s, "0123456789") != "" && text.ConsistsOf(s, ".:-[]") {
		host, ports = s, "80" // nginx listens there if no port is given.
	}
	first, last, isRange := strings.Cut(ports, "-")
	if !isRange {
		last = first
	}
	from, err := strconv.ParseUint(first, 10, 16)
	to, err2 := strconv.ParseUint(last, 10, 16)
	if err != nil || err2 != nil {
		return listener{}
	}
	l := listener{first: uint16(from), last: uint16(to)}
	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil && !ip.IsUnspecified() {
		l.ip = ip.Unmap()
	}
	return l
}

// of returns the listener at an address of a node of the registry. One on this machine may listen on all of its addresses.
func (l listener) of(ip netip.Addr) listener {
	l.ip = ip.Unmap()
	if l.ip.IsLoopback() {
		l.ip = netip.Addr{}
	}
	return l
}

// endpointListener returns where a node of the registry listens. For a host name, it returns the name, and the port alone.
func endpointListener(endpoint string) (name string, at listener) {
	u, err := url.Parse(endpoint)
	if err != nil {
		return "", listener{}
	}
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	at = parseListener(":" + port)
	if ip, err := netip.ParseAddr(u.Hostname()); err == nil {
		return "", at.of(ip)
	}
	return u.Hostname(), at
}
