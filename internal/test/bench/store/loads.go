package store

import (
	"fmt"
	"time"

	"rollcall/internal/test/bench/measure"
	"rollcall/registry/client"
)

const (
	directorySize = 1000 // entries in each directory, and the keys that heartbeats cycle over
	sampled       = 7    // the entry that is read back after a turn
	beatTTL       = 30   // seconds

	// maxTurn keeps a turn well below the TTL, so that heartbeats meet live leases to the last.
	maxTurn = beatTTL * time.Second / 2
)

// A directory has directorySize entries, all of them with the same ttl in seconds, or with none for 0.
type directory struct {
	path string
	ttl  int64
}

var (
	plain  = directory{"/plain", 0}
	leased = directory{"/frontends", beatTTL}
)

func (d directory) key(i int) string { return fmt.Sprintf("%s/fe%03d", d.path, i) }

func (directory) value(i int) string { return fmt.Sprintf("10.0.%d.%d", i/200, 1+i%200) }

// put sets an entry, or renews it.
func (d directory) put(i int) request {
	i %= directorySize
	form := "value=" + d.value(i)
	if d.ttl > 0 {
		form += fmt.Sprintf("&ttl=%d", d.ttl)
	}
	return putRequest("/v2/keys"+d.key(i), form)
}

// check compares a node with entry i. A ttl must be there exactly if the directory has one.
func (d directory) check(n *client.Node, i int) error {
	if n == nil || n.Key != d.key(i) || n.Value != d.value(i) || n.TTL > d.ttl || (n.TTL > 0) != (d.ttl > 0) {
		return fmt.Errorf("want %s=%s with a ttl up to %d, got %+v", d.key(i), d.value(i), d.ttl, n)
	}
	return nil
}

// What wrk asks for.
type task int

const (
	put  task = iota // all entries, in turn
	get              // one of them
	list             // the directory
)

// A load is work that wrk does on several servers.
type load struct {
	name, title string

	task        task
	in          directory
	connections int
	writes      bool // the disk matters: etcd on tmpfs takes part too, and the registry without a disk
	durable     bool // the disk is what is measured: only servers on the same one take part
	busy        bool // heartbeats arrive in the directory meanwhile

	etcd, bare measure.Target // for the ratio of requests/s
}

// loads are all of them. An entry without a ttl is shared configuration, which is on disk before the answer.
func loads() []load {
	bareGet, etcdGet, etcdList := measure.AtLeast(1.3), measure.AtLeast(2), measure.AtLeast(10)
	return []load{
		{
			name: "put", title: "heartbeat PUT with ttl, 64 connections, 1,000 keys",
			task: put, in: leased, connections: 64, writes: true, etcd: measure.AtLeast(3.5), bare: measure.AtLeast(1.1),
		},
		{
			name: "durable-1", title: "durable PUT (no ttl), 1,000 keys, connections: 1",
			task: put, in: plain, connections: 1, durable: true, etcd: measure.AtLeast(1),
		},
		{
			name: "durable-64", title: "durable PUT (no ttl), 1,000 keys, connections: 64",
			task: put, in: plain, connections: 64, durable: true, etcd: measure.AtLeast(1.5),
		},
		{
			name: "get", title: "GET one key, 64 connections",
			task: get, in: plain, connections: 64, etcd: etcdGet, bare: bareGet,
		},
		{
			name: "get-ttl", title: "GET one key that has a ttl, 64 connections",
			task: get, in: leased, connections: 64, etcd: etcdGet, bare: bareGet,
		},
		{name: "list", title: "GET a directory of 1,000", task: list, in: plain, connections: 64, etcd: etcdList},
		{name: "list-ttl", title: "GET a directory of 1,000 with ttls", task: list, in: leased, connections: 64, etcd: etcdList},
		{
			name: "list-busy", title: "GET a directory of 1,000 with ttls, 200 heartbeats/s arriving",
			task: list, in: leased, connections: 64, busy: true, etcd: etcdList,
		},
	}
}

// requests are what wrk sends in turn.
func (l load) requests() []request {
	if l.task != put {
		return []request{l.sample()}
	}
	all := make([]request, directorySize)
	for i := range all {
		all[i] = l.in.put(i)
	}
	return all
}

// sample is sent after every turn, and to the registry for the answers of the bare server.
func (l load) sample() request {
	switch l.task {
	case put:
		return l.in.put(sampled)
	case get:
		return getRequest("/v2/keys" + l.in.key(sampled))
	default:
		return getRequest("/v2/keys" + l.in.path)
	}
}

// check makes sure that an answer to the sample is the right one.
func (l load) check(a client.Response) error {
	switch {
	case l.task == put && (a.Action != client.ActionSet || a.PrevNode == nil || a.PrevNode.Value != l.in.value(sampled)):
		return fmt.Errorf("not the answer to a renewal: %+v", a)
	case l.task != put && a.Action != client.ActionGet:
		return fmt.Errorf("not the answer to a get: %+v", a)
	case l.task != list:
		return l.in.check(a.Node, sampled)
	}
	nodes := map[string]*client.Node{}
	for _, n := range a.Node.Nodes {
		nodes[n.Key] = n
	}
	if len(a.Node.Nodes) != directorySize {
		return fmt.Errorf("a listing with %d entries, not %d", len(a.Node.Nodes), directorySize)
	}
	for i := range directorySize {
		if err := l.in.check(nodes[l.in.key(i)], i); err != nil {
			return err
		}
	}
	return nil
}
