package client

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

// endpoint is one node: a base URL without a trailing slash.
type endpoint string

// String is the URL for people and logs: without its password, if it has one.
func (e endpoint) String() string {
	u, err := url.Parse(string(e))
	if err != nil {
		return "(invalid URL)"
	}
	return u.Redacted()
}

// nodeList holds the nodes in order of preference and remembers which one to ask first.
type nodeList struct {
	all    []endpoint
	checks []chan struct{} // by place, one slot: a check of the node is under way

	mu      sync.Mutex // guards what follows
	current int
	states  []nodeState // by place
	returns int         // how often in a row the client has moved to a node that it had just abandoned
}

// nodeState is what the client has learned about a node.
type nodeState struct {
	heardAt     time.Time     // of its latest response
	latency     time.Duration // of that response
	isolated    bool          // whether it said then that it has lost its peers
	isEmpty     bool          // and its data
	searchedAt  time.Time     // when the client last searched for a node with peers instead
	abandonedAt time.Time     // when the client last left it for a better one
	abandons    int           // how often it has done that
	isShared    bool          // whether the endpoint leads to any one of several nodes
	node        string        // the one of those that the client uses; empty until one responds
}

// A visit is the use of one node by a request or a watch.
type visit struct {
	place    int
	abandons int // of the node, when the visit began
}

func (l *nodeList) visit(i int) visit { return visit{i, l.state(i).abandons} }

// isAbandoned reports whether the client has left the node for a better one during a visit.
func (l *nodeList) isAbandoned(v visit) bool { return l.visit(v.place) != v }

func newNodeList(urls []string) (*nodeList, error) {
	if len(urls) == 0 {
		return nil, errors.New("client: no endpoints")
	}
	l := &nodeList{states: make([]nodeState, len(urls))}
	for _, u := range urls {
		e, err := parseEndpoint(u)
		if err != nil {
			return nil, fmt.Errorf("client: endpoint %q: %w", u, err)
		}
		l.all, l.checks = append(l.all, e), append(l.checks, make(chan struct{}, 1))
	}
	return l, nil
}

func parseEndpoint(s string) (endpoint, error) {
	s = strings.TrimSpace(s)
	if !strings.Contains(s, "://") {
		s = "http://" + s
	}
	u, err := url.Parse(s)
	switch {
	case err != nil:
		return "", errors.Unwrap(err)
	case u.Scheme != "http" && u.Scheme != "https":
		return "", errors.New("scheme must be http or https")
	case u.Hostname() == "":
		return "", errors.New("missing host")
	case u.RawQuery != "" || u.Fragment != "":
		return "", errors.New("must not have a query or a fragment")
	}
	return endpoint(strings.TrimRight(u.String(), "/")), nil
}

// first is the place in all of the node to ask first.
func (l *nodeList) first() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.current
}

// prefer makes a node the first to ask, unless it was abandoned during the visit.
func (l *nodeList) prefer(v visit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.states[v.place].abandons == v.abandons {
		l.current = v.place
	}
}

// leave moves on from the node at place i, unless somebody else has done so already.
func (l *nodeList) leave(i int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == i {
		l.current = l.after(i)
	}
}

// abandon leaves a node for a better one. Requests and watches that wait there follow.
func (l *nodeList) abandon(i int, better candidate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.returns++; !l.isReturnLocked(better.place) {
		l.returns = 0
	}
	s := &l.states[i]
	s.abandonedAt = time.Now()
	s.abandons++
	s.searchedAt = time.Time{}
	l.current = better.place
	if better.place == i {
		s.node = better.node
		s.isolated = better.isolated
	}
}

// returnWindow is how long a move to an abandoned node counts as a return.
const returnWindow = 30 * time.Second

func (l *nodeList) isReturnLocked(i int) bool {
	return time.Since(l.states[i].abandonedAt) < returnWindow
}

// hesitation is how much longer the client waits before it moves to a node. It grows with each return, because a node may be slow only
// while all clients are there.
func (l *nodeList) hesitation(i int, unit time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isReturnLocked(i) {
		return 0
	}
	return unit * time.Duration(1+2*l.returns)
}

func (l *nodeList) state(i int) nodeState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.states[i]
}

func (l *nodeList) noteResponse(i int, latency time.Duration, header http.Header) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.states[i]
	s.heardAt, s.isolated = time.Now(), header[isolatedHeader] != nil
	s.isEmpty = s.isolated && header.Get(isolatedHeader) == "empty"
	s.latency = latency
	if !s.isolated {
		s.searchedAt = time.Time{}
	}
}

// claimSearch reports whether the caller is to search for a node with peers, and whether that is the first search since this one lost its own.
func (l *nodeList) claimSearch(i int) (due, first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.states[i]
	if len(l.all) == 1 && !s.isShared || !s.isolated || time.Since(s.searchedAt) < isolationInterval {
		return false, false
	}
	first, s.searchedAt = s.searchedAt.IsZero(), time.Now()
	return true, first
}

// next returns the preferred node, or the first after it that was not tried.
func (l *nodeList) next(tried []bool) visit {
	i := l.first()
	for tried[i] && len(l.all) > 1 {
		i = l.after(i)
	}
	return l.visit(i)
}

func (l *nodeList) after(i int) int {
	return (i + 1) % len(l.all)
}

func (l *nodeList) urls() []string {
	out := make([]string, len(l.all))
	for i, e := range l.all {
		out[i] = string(e)
	}
	return out
}
