package machines

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/registry"
	"rollcall/registry/client"
)

// ErrNotHost means that a key holds something that a registration must not replace.
var ErrNotHost = errors.New("the key holds data that is not a host entry; remove it or register under another key")

// maxHeartbeatTTL is the longest TTL that suggests heartbeats. Settings may have TTLs too; one that is taken for a host loses this much at most.
const maxHeartbeatTTL = 5 * time.Minute

// A verdict says whether a key is a host's entry. A higher one is more certain.
type verdict int

const (
	notHost   verdict = iota // ignored
	maybeHost                // waited for, but never removed or replaced
	isHost
)

// classify decides whether a key is a host's entry. Everything that removes or replaces keys automatically asks here. An address alone
// is no evidence, because settings hold addresses too.
func (m *Machines) classify(ctx context.Context, n *client.Node) (verdict, error) {
	if n.Dir || path.Dir(n.Key) == "/" {
		return notHost, nil
	}
	server, err := hoststate.Parse(n.Value)
	_, noPort := pool.ParseValue(n.Value, 0)
	address, secret := err == nil, slices.ContainsFunc(m.Secret, registry.Key(n.Key).IsBelow)
	bareName := server.Host != "" && noPort != nil // Tokens and file names parse as host names.
	leased := !n.Expiration.IsZero()
	heartbeat := leased && time.Duration(n.TTL)*time.Second <= maxHeartbeatTTL
	if address && !secret && (server.InstanceID != "" || heartbeat && !bareName) {
		return isHost, nil
	}
	service, err := m.serviceOf(ctx, n.Key)
	switch {
	case err != nil:
		return notHost, err
	case service != "" && address && (!bareName || heartbeat && !secret):
		return isHost, nil
	case service == path.Dir(n.Key) && leased && !secret: // A registration with an invalid value.
		return isHost, nil
	case service != "" || address && !secret:
		return maybeHost, nil
	}
	return notHost, nil
}

// serviceOf returns the nearest directory above a key on which a balancer has ever reported, or "".
func (m *Machines) serviceOf(ctx context.Context, key string) (string, error) {
	dirs, err := m.reportDirs(ctx)
	for _, dir := range snapshot.Above(key) {
		if slices.Contains(dirs, path.Base(reports.Dir("", dir))) {
			return dir, nil
		}
	}
	return "", err
}

// reportDirs returns the names of the directories of the reports, one for each service. They outlast the reports, and so an outage of lbsync.
func (m *Machines) reportDirs(ctx context.Context) (names []string, err error) {
	for _, root := range m.Source().Roots() {
		resp, err := m.Client.Get(ctx, root, client.GetOptions{})
		if client.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, n := range resp.Node.Nodes {
			names = append(names, path.Base(n.Key))
		}
	}
	return names, nil
}

// atLeast returns the keys whose verdict is the given one or higher.
func (m *Machines) atLeast(ctx context.Context, least verdict, keys []*client.Node) (found []*client.Node, err error) {
	for _, n := range keys {
		v, err := m.classify(ctx, n)
		if err != nil {
			return nil, err
		}
		if v >= least {
			found = append(found, n)
		}
	}
	return found, nil
}

// CheckRegistration returns nil if a host may register a value at a key: the key is free, is a host's entry, or has the same address and
// port already. Otherwise it returns [ErrNotHost] or an error of the registry.
func (m *Machines) CheckRegistration(ctx context.Context, key, value string) error {
	resp, err := m.Client.Get(ctx, key, client.GetOptions{})
	if client.IsNotFound(err) || err == nil && (resp.Node == nil || sameAddress(resp.Node.Value, value)) {
		return nil
	}
	if err != nil {
		return err
	}
	if v, err := m.classify(ctx, resp.Node); err != nil || v == isHost {
		return err
	}
	return fmt.Errorf("%s: %w", key, ErrNotHost)
}

func sameAddress(a, b string) bool {
	first, errA := hoststate.Parse(a)
	second, errB := hoststate.Parse(b)
	return errA == nil && errB == nil && first.Host == second.Host && first.Addr == second.Addr
}
