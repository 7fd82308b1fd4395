//go:build linux

package e2e

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

// A frontedSite has three nodes that other machines reach only at 10.0.0.8. Like a Kubernetes Service, that address passes each connection
// to a random node, and replaces its source with 10.0.0.8 or 10.0.0.9.
type frontedSite struct {
	*lab
	nodes       []*rootDir
	front       *labNode
	targets     atomic.Pointer[[]*rootDir]
	connections atomic.Int64
	toDrop      atomic.Int64 // how many of the next connections fail, as at a dead node
}

func newFrontedSite(t *testing.T) *frontedSite {
	t.Helper()
	s := &frontedSite{lab: newClosedLab(t)}
	for number := 1; number <= 3; number++ {
		node := s.newMachine(number)
		node.place.drop("ip saddr 10.0.0.16/28")
		setUp := "init"
		if number > 1 {
			setUp = s.nodes[0].invitation("--role node")
		}
		node.startShared(setUp, "https://10.0.0.8:4001")
		s.nodes = append(s.nodes, node)
	}
	s.leadTo(s.nodes...)
	s.front = s.plug(8)
	s.ip("-n", s.front.ns, "addr", "add", "10.0.0.9/24", "dev", "eth0")
	s.front.inside(s.listen)
	for _, node := range s.nodes { // Each has added the address to its certificate, and reads that within seconds.
		s.leadTo(node)
		node.eventually("members --endpoints https://10.0.0.8:4001", "vm3")
	}
	s.leadTo(s.nodes...)
	return s
}

// startShared starts a node with a shared URL.
func (s *rootDir) startShared(setUp, url string) {
	const file = "etc/rollcall/registry.yaml"
	s.run(setUp + " --no-start")
	s.write(file, s.read(file)+fmt.Sprintf("shared_url: [%q]\n", url))
	s.run(setUp)
}

func (s *frontedSite) newMachine(number int) *rootDir {
	m := newRootDir(s.t, fmt.Sprint("vm", number))
	m.place = s.plug(number)
	m.address = ":8080"
	return m
}

// newHost joins a host, and returns the count of its visitors' requests.
func (s *frontedSite) newHost(number int) (*rootDir, *atomic.Int64) {
	host := s.newMachine(number)
	requests := new(atomic.Int64)
	host.place.inside(func() {
		lbtest.Serve(s.t, ":8080", func(w http.ResponseWriter, r *http.Request) {
			if r.ContentLength > 0 {
				requests.Add(1)
			}
			fmt.Fprintln(w, host.place.addr)
		})
	})
	host.says(s.nodes[2].invitation("--role host --service web"), "as "+host.place.addr+":8080")
	return host, requests
}

// invitation returns the join command that "registry token create" prints.
func (s *rootDir) invitation(flags string) string {
	_, command, _ := strings.Cut(s.run("token create "+flags), "\nregistry ")
	return strings.TrimSpace(command)
}

// leadTo sets the nodes that get new connections.
func (s *frontedSite) leadTo(nodes ...*rootDir) { s.targets.Store(&nodes) }

func (s *frontedSite) listen() {
	l, err := net.Listen("tcp", ":4001")
	must(s.t, err)
	var running sync.WaitGroup
	s.t.Cleanup(func() {
		l.Close()
		running.Wait()
	})
	running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { s.pass(conn) })
		}
	})
}

func (s *frontedSite) pass(conn net.Conn) {
	defer conn.Close()
	s.connections.Add(1)
	if s.toDrop.Add(-1) >= 0 {
		return
	}
	targets := *s.targets.Load()
	dialer := net.Dialer{Timeout: time.Second, LocalAddr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 8+rand.N[byte](2))}}
	var node net.Conn
	var err error
	s.front.inside(func() { node, err = dialer.Dial("tcp", targets[rand.N(len(targets))].place.addr+":4001") })
	if err != nil {
		return
	}
	defer context.AfterFunc(s.t.Context(), func() { node.Close() })()
	go func() {
		_, _ = io.Copy(node, conn)
		node.Close()
	}()
	_, _ = io.Copy(conn, node)
}

// signal sends a signal to the services of a machine.
func (s *rootDir) signal(signal syscall.Signal) {
	files, _ := filepath.Glob(s.path("run/*.pid"))
	for _, file := range files {
		pid, err := strconv.Atoi(strings.TrimSpace(s.read("run/" + filepath.Base(file))))
		must(s.t, err)
		must(s.t, syscall.Kill(-pid, signal))
	}
}

// dialFrom connects from inside the namespace.
func (n *labNode) dialFrom(_ context.Context, network, address string) (conn net.Conn, err error) {
	n.inside(func() { conn, err = net.Dial(network, address) })
	return conn, err
}

// startLoad sends visitors to the machine's load balancer.
func (s *rootDir) startLoad() *lbtest.Load {
	return lbtest.StartLoad(s.t, "80", 60, func(c *http.Client) { c.Transport.(*http.Transport).DialContext = s.place.dialFrom })
}
