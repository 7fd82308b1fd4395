package enroll

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry"
	"rollcall/registry/client"
)

// keepExpired is how long an expired token stays listed, so that a join with it gets the real reason.
const keepExpired = 7 * 24 * time.Hour

// ErrNoCA means that the nodes have no CA key, so that they neither issue nor accept tokens.
var ErrNoCA = errors.New(`this cluster has no CA: it was not set up with "registry init"; see docs/guides/by-hand.md`)

// Admin lists and changes tokens and machines through the keys API.
type Admin struct{ Client *client.Client }

// CheckToken returns what is wrong with a token that is to be created.
func CheckToken(t inventory.Token) error {
	switch {
	case t.Role == "":
		return errors.New("--role is required: host, balancer or node for a machine, or reader, deployer or admin for a person or a script")
	case !t.Role.IsValid() || t.Role == pki.Forget:
		return fmt.Errorf("invalid --role %q: must be node, host, balancer, sync, reader, deployer or admin", t.Role)
	case t.Role.HasServices() && len(t.Services) == 0:
		return fmt.Errorf("a %s token needs --service, such as --service web", t.Role)
	case !t.Role.HasServices() && t.Role != pki.Balancer && len(t.Services) > 0:
		return errors.New("--service is only for the roles host, balancer, sync and deployer")
	}
	var errs []error
	for _, service := range t.Services {
		errs = append(errs, CheckService(service))
	}
	return errors.Join(errs...)
}

// CreateToken stores a token with the role, services and description of t, and returns its record and its secret.
func (a Admin) CreateToken(ctx context.Context, t inventory.Token, ttl time.Duration) (inventory.Token, Secret, error) {
	pin, err := a.pin(ctx)
	if err = cmp.Or(CheckToken(t), err); err != nil {
		return t, Secret{}, err
	}
	secret := newSecret(t.Role, pin)
	t.ID = secret.ID
	t.Hash = secret.hash()
	t.Created = a.Client.Now().UTC()
	t.Reusable = t.Reusable || !t.Role.IsMachine() || t.Role == pki.Sync // Each new pod of a sync joins.
	t.Expires = t.Created.Add(ttl)
	if err := set(ctx, a.Client, tokensDir.Child(t.ID), t); err != nil {
		return t, Secret{}, err
	}
	all, _ := a.Tokens(ctx) // The next call removes what this one cannot.
	for _, old := range all {
		if min(time.Since(old.Expires), t.Created.Sub(old.Expires)) > keepExpired { // Either clock may be wrong.
			_, _ = a.RevokeToken(ctx, old.ID)
		}
	}
	t.Hash = ""
	return t, secret, nil
}

// A TokenState is a token in a list.
type TokenState struct {
	inventory.Token
	// State is "valid", "used" or "expired".
	State string `json:"state"`
}

// Tokens returns all tokens, the oldest first.
func (a Admin) Tokens(ctx context.Context) ([]TokenState, error) {
	tokens, err1 := list[inventory.Token](ctx, a, tokensDir)
	used, err2 := a.names(ctx, usedDir)
	all := []TokenState{}
	for _, t := range tokens {
		state := TokenState{t, "valid"}
		state.Hash = ""
		if used[t.ID] {
			state.State = "used"
		} else if !a.Client.Now().Before(t.Expires) {
			state.State = "expired"
		}
		all = append(all, state)
	}
	slices.SortFunc(all, func(a, b TokenState) int { return a.Created.Compare(b.Created) })
	return all, cmp.Or(err1, err2)
}

// RevokeToken removes a token, given by its ID or in full, and returns its ID. Machines that have joined with it stay.
func (a Admin) RevokeToken(ctx context.Context, id string) (string, error) {
	if secret, err := ParseSecret(id); err == nil {
		id = secret.ID
	}
	if err := CheckName("token ID", id); err != nil {
		return "", errors.New(`invalid token ID; "registry token list" shows all`)
	}
	_, err := a.Client.Delete(ctx, string(tokensDir.Child(id)), client.DeleteOptions{})
	if client.IsNotFound(err) {
		return id, fmt.Errorf(`token %s %w; "registry token list" shows all`, id, ErrNotFound)
	}
	if err != nil {
		return id, err
	}
	return id, a.remove(ctx, usedDir.Child(id))
}

// ErrNotFound means that there is no such token or machine, or no longer.
var ErrNotFound = errors.New("is unknown or already revoked")

// Machines returns all machines, by role and name.
func (a Admin) Machines(ctx context.Context) ([]inventory.MachineState, error) {
	machines, err := list[inventory.Machine](ctx, a, machinesDir)
	if err != nil {
		return nil, err
	}
	leases, err1 := a.entries(ctx, onlineDir)
	online := map[string]string{}
	for _, lease := range leases {
		online[path.Base(lease.Key)] = lease.Value
	}
	revoked, err2 := a.names(ctx, revokedDir)
	expired, err3 := a.names(ctx, expiredDir)
	return machineMarks{online, revoked, expired}.states(machines), cmp.Or(err1, err2, err3)
}

// HostAt returns the name of the one online host that has an address on any of its interfaces, or nothing.
func (a Admin) HostAt(ctx context.Context, ip netip.Addr) (string, error) {
	all, err := a.Machines(ctx)
	all = slices.DeleteFunc(all, func(m inventory.MachineState) bool {
		return m.Role != pki.Host || m.State != inventory.Online || !slices.Contains(m.Interfaces, ip)
	})
	if len(all) != 1 {
		return "", err
	}
	return all[0].Name, err
}

func (a Admin) pin(ctx context.Context) (string, error) {
	resp, err := a.Client.Get(ctx, string(pinKey), client.GetOptions{})
	if client.IsNotFound(err) {
		return "", ErrNoCA
	}
	if err != nil {
		return "", err
	}
	return resp.Node.Value, nil
}

// entries returns those of a directory that may be missing.
func (a Admin) entries(ctx context.Context, dir registry.Key) ([]*client.Node, error) {
	resp, err := a.Client.Get(ctx, string(dir), client.GetOptions{Sorted: true})
	if client.IsNotFound(err) {
		_, err = a.pin(ctx)
		return nil, err
	}
	if err != nil {
		return nil, err
	}
	return resp.Node.Nodes, nil
}

// names returns the names of the entries of a directory.
func (a Admin) names(ctx context.Context, dir registry.Key) (map[string]bool, error) {
	entries, err := a.entries(ctx, dir)
	names := map[string]bool{}
	for _, e := range entries {
		names[path.Base(e.Key)] = true
	}
	return names, err
}

// list returns the valid records of a directory.
func list[T inventory.Token | inventory.Machine | troubleRecord](ctx context.Context, a Admin, dir registry.Key) ([]T, error) {
	entries, err := a.entries(ctx, dir)
	var all []T
	for _, e := range entries {
		var record T
		if json.Unmarshal([]byte(e.Value), &record) == nil {
			all = append(all, record)
		}
	}
	return all, err
}

func set[T inventory.Token | revocation](ctx context.Context, c *client.Client, key registry.Key, record T) error {
	value, err := json.Marshal(record)
	if err == nil {
		_, err = c.Set(ctx, string(key), string(value), client.SetOptions{})
	}
	return err
}

func (a Admin) remove(ctx context.Context, key registry.Key) error {
	if _, err := a.Client.Delete(ctx, string(key), client.DeleteOptions{}); !client.IsNotFound(err) {
		return err
	}
	return nil
}
