package httpapi

import (
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/registry"
)

// ClientLimitOptions limit what clients may ask for. A field of 0 is no limit.
//
// A client is an IPv4 address, or the 64 bits of an IPv6 address that stand for a network. All users of a proxy are one
// client, because anybody can write the headers that name another sender.
type ClientLimitOptions struct {
	// Rate is how many requests for keys a client may make each second. As many may come at once. Heartbeats, refreshes
	// and removals are also served above it.
	Rate float64
	// WatchesPerClient is how many watches of one client may wait at the same time.
	WatchesPerClient int
	// Connections is how many connections may be open, see [ClientLimits.Bound]. It is at most [ConnectionRoom].
	Connections int
	// ShortRequests says that the server has no watches and no other request that must last. A new connection then always gets a place,
	// and the server's handler must be set before [ClientLimits.Bound].
	ShortRequests bool
	// Answers is how many bytes of large answers may be in memory, see [ClientLimits.beginAnswer].
	Answers int64
}

// ClientLimit is one of the limits of [ClientLimits].
type ClientLimit uint8

// The limits on clients.
const (
	LimitRate ClientLimit = iota
	LimitWatchesPerClient
	LimitConnections
	LimitAnswers
	nClientLimits
)

// String returns the limit's name in the metrics.
func (l ClientLimit) String() string {
	return [nClientLimits]string{"rate", "watches_per_client", "connections", "answers"}[l]
}

// ClientLimitStats are the present figures of [ClientLimits].
type ClientLimitStats struct {
	Connections int                   // open now
	AnswerBytes int64                 // of the large answers under way
	Evicted     uint64                // idle connections that were closed for new ones
	Refusals    [nClientLimits]uint64 // requests and connections that a limit has refused, by limit
}

// ClientLimits enforces the limits on clients. The limits on data are those of the store. Each server needs its own.
// All methods may be called concurrently; nil has no limits.
type ClientLimits struct {
	opts     ClientLimitOptions
	rates    *rates // nil without a limit
	conns    connections
	answers  answers
	refusals [nClientLimits]atomic.Uint64

	mu      sync.Mutex
	watches map[netip.Addr]int // by client, without those that have none
}

// NewClientLimits returns limits for [Options.ClientLimits] and for the server of that handler.
func NewClientLimits(o ClientLimitOptions) *ClientLimits {
	cl := &ClientLimits{opts: o, watches: make(map[netip.Addr]int)}
	cl.answers = answers{limit: o.Answers, texts: make(map[*byte]int)}
	cl.conns.limit = ConnectionRoom()
	if o.Connections > 0 {
		cl.conns.limit = min(cl.conns.limit, o.Connections)
	}
	cl.conns.areShort = o.ShortRequests
	cl.conns.refused = func() { cl.refusals[LimitConnections].Add(1) }
	if o.Rate > 0 {
		cl.rates = newRates(o.Rate)
	}
	return cl
}

// Stats returns the present figures.
func (cl *ClientLimits) Stats() ClientLimitStats {
	s := ClientLimitStats{Connections: cl.conns.count(), AnswerBytes: cl.answers.inUse(), Evicted: cl.conns.evicted.Load()}
	for l := range s.Refusals {
		s.Refusals[l] = cl.refusals[l].Load()
	}
	return s
}

// exceedsRate counts a request and tells whether its client has made too many.
func (cl *ClientLimits) exceedsRate(r *http.Request) bool {
	return cl != nil && cl.rates != nil && !cl.rates.allow(clientOf(r), time.Now())
}

// isFull reports whether a new connection would take the place of an idle one.
func (cl *ClientLimits) isFull() bool { return cl != nil && cl.conns.count() >= cl.conns.limit }

// beginWatch counts a watch until release is called. Agents have passive ones, which leave half of each limit to heartbeats and lbsync.
func (cl *ClientLimits) beginWatch(r *http.Request, isPassive bool) (release func(), refused *refusal) {
	if cl != nil && isPassive && cl.conns.count() > cl.conns.limit/2 {
		return nil, cl.refuse(LimitConnections, fmt.Sprintf("a passive watch needs half of the %d connections to be free (max-connections)", cl.conns.limit))
	}
	if cl == nil || cl.opts.WatchesPerClient <= 0 {
		return func() {}, nil
	}
	client := clientOf(r)
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if n := cl.watches[client] + 1; n > cl.opts.WatchesPerClient || isPassive && 2*n > cl.opts.WatchesPerClient {
		return nil, cl.refuse(LimitWatchesPerClient, fmt.Sprintf(
			"%d watches from %s including this one; the limit is %d (max-watches-per-client)", n, client, cl.opts.WatchesPerClient))
	}
	cl.watches[client]++
	return func() { cl.endWatch(client) }, nil
}

func (cl *ClientLimits) endWatch(client netip.Addr) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.watches[client]--; cl.watches[client] == 0 {
		delete(cl.watches, client)
	}
}

// refuseRate counts a refusal because of the rate, and returns its error.
func (cl *ClientLimits) refuseRate(r *http.Request) *refusal {
	err := cl.refuse(LimitRate, fmt.Sprintf("rate limit exceeded: more than %v requests per second from %s (max-rate)", cl.opts.Rate, clientOf(r)))
	err.after = max(int(math.Ceil(1/cl.opts.Rate)), 1)
	return err
}

// refuse counts a refusal and returns its error.
func (cl *ClientLimits) refuse(l ClientLimit, cause string) *refusal {
	cl.refusals[l].Add(1)
	code := http.StatusTooManyRequests
	if l == LimitConnections || l == LimitAnswers { // These limit the node, not one client.
		code = http.StatusServiceUnavailable
	}
	return &refusal{
		v2:     &registry.Error{Code: registry.CodeLimit, Cause: cause},
		status: code,
		after:  retryAfter,
	}
}

// retryAfter is how many seconds a refused client should wait.
const retryAfter = 1

// refusal is an error that a client can overcome by waiting.
type refusal struct {
	v2     *registry.Error // of the API
	status int
	after  int // seconds until it may have gone
}

// ipv6Network is the number of bits of an IPv6 address that identify a client. A host can choose the others freely.
const ipv6Network = 64

// clientOf returns the client of a request, or the zero address if it is unknown.
func clientOf(r *http.Request) netip.Addr { return clientAt(addressOf(r)) }

func clientAt(addr netip.Addr) netip.Addr {
	if addr.Is6() {
		return netip.PrefixFrom(addr, ipv6Network).Masked().Addr()
	}
	return addr
}
