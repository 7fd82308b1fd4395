// Package preflight checks a configuration under the conditions of the service that will run it: its user, its variables and its sandbox.
// A check that runs as root in a shell would otherwise approve what the service then refuses.
package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/user"
	"strconv"
)

// A Service is a systemd unit of the package.
type Service struct {
	Unit string
	// Config is the configuration file that the unit reads.
	Config string
	// User is the one that the packaged unit runs as; empty is root.
	User string
}

// The services of the package.
var (
	Node   = Service{Unit: "rollcall-registry.service", Config: "/etc/rollcall/registry.yaml", User: "rollcall"}
	Lbsync = Service{Unit: "rollcall-lbsync.service", Config: "/etc/rollcall/lbsync.yaml"}
)

// A Target is who will run a configuration. The zero value is the present user.
type Target struct {
	// unit is set if it is certain that this unit runs the configuration.
	unit *unit
	// user runs it, certainly with a unit and probably without. It is nil if that is the present user.
	user *account
}

// Target returns who will run a configuration file. An empty path stands for flags alone.
func (s Service) Target(ctx context.Context, config string) Target {
	if config == "" {
		return Target{}
	}
	return s.target(showUnit(ctx, s.Unit), config)
}

// target is Target with the unit, which is nil if systemd does not have it.
func (s Service) target(u *unit, config string) Target {
	if u == nil {
		return Target{user: lookUp(s.User, "", nil)}
	}
	t := Target{user: lookUp(u.get("User"), u.get("Group"), u.words("SupplementaryGroups"))}
	if u.runsOnly(config) {
		t.unit = u
	}
	return t
}

// Unit returns the name of the unit that certainly runs the configuration, or "".
func (t Target) Unit() string {
	if t.unit == nil {
		return ""
	}
	return t.unit.get("Id")
}

// Lookup adds the unit's variables to an environment, which wins.
func (t Target) Lookup(own func(string) (string, bool)) func(string) (string, bool) {
	if t.unit == nil {
		return own
	}
	variables := t.unit.variables()
	return func(name string) (string, bool) {
		if value, ok := own(name); ok {
			return value, true
		}
		value, ok := variables[name]
		return value, ok
	}
}

// Check runs check, which reads the configuration's files, and tests the needs. What would certainly fail is an error, and what would
// probably fail is a warning.
func (t Target) Check(needs Needs, log *slog.Logger, check func(*slog.Logger) error) error {
	if err := needs.checkAddresses(log); err != nil {
		return errors.Join(check(log), err)
	}
	if t.unit != nil {
		return t.checkAsUnit(needs, log, check)
	}
	if err := check(log); err != nil {
		return err
	}
	if t.user == nil {
		return needs.checkOwn(log)
	}
	err := as(t.user, "", func() error { return errors.Join(check(slog.New(slog.DiscardHandler)), needs.checkWrites()) })
	if err != nil && !errors.Is(err, errCannotSwitch) {
		log.Warn("this configuration would fail as the user of the systemd service", "user", t.user.name, "error", err)
	}
	return nil
}

func (t Target) checkAsUnit(needs Needs, log *slog.Logger, check func(*slog.Logger) error) error {
	sandbox := t.unit.checkSandbox(needs)
	err := as(t.user, t.unit.workingDir(), func() error {
		return errors.Join(cmp.Or(needs.checkReads(), check(log)), needs.except(t.unit.prepares).checkWrites(), needs.checkPorts())
	})
	if errors.Is(err, errCannotSwitch) {
		log.Warn("file permissions of the service were not checked; run this command as root", "unit", t.Unit())
		return errors.Join(check(log), sandbox)
	}
	if t.user != nil && errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf("%w\n%s runs as user %s. Use \"chgrp %s\" and \"chmod g+rX\" on files and directories that it reads, "+
			"and \"chown -R %[3]s\" on those that it writes", err, t.Unit(), t.user.name, t.user.group)
	}
	return errors.Join(err, sandbox)
}

// An account is a user with its groups.
type account struct {
	name, group string
	uid, gid    string
	groups      []string // ids
}

// lookUp returns nil for the present user and for one that does not exist. An empty name is root.
func lookUp(name, group string, others []string) *account {
	u, err := user.Lookup(cmp.Or(name, "root"))
	if err != nil {
		u, err = user.LookupId(name)
	}
	if err != nil || u.Uid == strconv.Itoa(os.Geteuid()) {
		return nil
	}
	a := &account{name: u.Username, group: u.Gid, uid: u.Uid, gid: u.Gid}
	if group != "" {
		a.group, a.gid = group, groupID(group)
	}
	a.groups, _ = u.GroupIds() // Without them, the primary group still counts.
	for _, other := range others {
		a.groups = append(a.groups, groupID(other))
	}
	return a
}

func groupID(name string) string {
	if g, err := user.LookupGroup(name); err == nil {
		return g.Gid
	}
	return name
}

// errCannotSwitch reports that this process may not become another user.
var errCannotSwitch = errors.New("cannot switch to the user of the service")
