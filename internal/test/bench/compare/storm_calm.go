package compare

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"rollcall/internal/test/bench/measure"
)

const (
	// calmWindow is how long nothing must happen for a site to be calm. Each host sends two heartbeats in it.
	calmWindow = 2 * ttl / 3
	// stormPatience is when a site that is not calm is given up.
	stormPatience = 40 * time.Second
)

// unrest is what the agents' logs and the kernel show of a storm. Asking the nodes would take the CPU that is being measured.
type unrest struct {
	failed, recovered int     // how often the heartbeats of a host have begun to fail, and have recovered
	opened            float64 // connections to the nodes so far
	unanswered        int     // connections that have waited a second or more for a node's first byte
}

// timeCalm returns the seconds until a calm window begins. In it no heartbeat fails, no handshake waits, and few connections are opened.
func timeCalm(ctx context.Context, hosts int, read func(context.Context) (unrest, error)) (float64, error) {
	began := time.Now()
	calmSince := began
	previous, err := read(ctx)
	for err == nil && time.Since(calmSince) < calmWindow {
		if calmSince.Sub(began) > stormPatience {
			return math.NaN(), nil
		}
		if err := measure.Pause(ctx, time.Second); err != nil {
			return 0, err
		}
		var now unrest
		now, err = read(ctx)
		isFailing := now.failed > previous.recovered
		if isFailing || now.unanswered > 0 || now.opened-previous.opened > float64(hosts)/30 {
			calmSince = time.Now()
		}
		previous = now
	}
	return calmSince.Sub(began).Seconds(), err
}

// sentLongAgo matches a connection that has sent nothing for 1,000 ms or more, in the output of ss.
var sentLongAgo = regexp.MustCompile(`lastsnd:\d{4}`)

func (s *stormSite) readUnrest(ctx context.Context) (u unrest, err error) {
	u.recovered = s.countLogged("heartbeat recovered")
	u.failed = s.countLogged("heartbeat failed")
	u.opened, err = s.openedConnections(ctx)
	dialed := s.nodePorts()
	if s.sharedURL != "" {
		dialed = append(dialed, portOf(s.sharedURL))
	}
	filter := "dport = :" + strings.Join(dialed, " or dport = :")
	sockets, unread := exec.CommandContext(ctx, "ss", "-tinHO", "state", "established", "state", "syn-sent", filter).Output()
	for line := range bytes.Lines(sockets) {
		if !bytes.Contains(line, []byte("bytes_received:")) && sentLongAgo.Match(line) {
			u.unanswered++
		}
	}
	return u, errors.Join(err, unread)
}

// countLogged returns how often the crowd's agents have logged a message.
func (s *stormSite) countLogged(message string) (n int) {
	for _, file := range s.agentLogs {
		log, _ := os.ReadFile(file) // The start of the agent has created it.
		n += bytes.Count(log, []byte(`"msg":"`+message+`"`))
	}
	return n
}

func (s *stormSite) nodePorts() (all []string) {
	for _, url := range s.cluster.Endpoints() {
		all = append(all, portOf(url))
	}
	return all
}

func portOf(address string) string { return address[strings.LastIndex(address, ":")+1:] }

// countConnections has the kernel count the SYN-ACKs of the nodes. Its own counters would include the health checks.
func (s *stormSite) countConnections(ctx context.Context) error {
	rules := "add table ip storm; flush table ip storm; add chain ip storm out { type filter hook output priority 0; }; " +
		"add rule ip storm out tcp sport { " + strings.Join(s.nodePorts(), ", ") + " } tcp flags & syn == syn counter"
	return runNft(ctx, rules)
}

func runNft(ctx context.Context, rules string) error {
	out, err := exec.CommandContext(ctx, "nft", rules).CombinedOutput()
	if err != nil {
		return fmt.Errorf("nft: %w: %s", err, out)
	}
	return nil
}

func (*stormSite) openedConnections(ctx context.Context) (n float64, _ error) {
	out, err := exec.CommandContext(ctx, "nft", "list table ip storm").Output()
	_, count, _ := strings.Cut(string(out), "packets ")
	_, unread := fmt.Sscan(count, &n)
	return n, errors.Join(err, unread)
}
