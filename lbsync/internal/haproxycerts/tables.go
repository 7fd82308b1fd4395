package haproxycerts

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/text"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxyapi"
)

// A table is the name of a map or ACL file.
type table string

const (
	// challenges has the thumbprint for each managed name.
	challenges table = "challenges.map"
	// redirects has yes or no for names and wildcards.
	redirects table = "redirects.map"
	// scriptNames has the exact names that the lines of rollcall-https redirect.
	scriptNames table = "names"

	yes = "yes"
	no  = "no"
)

// entries are a table's values by name. Those of an ACL are empty.
type entries map[string]string

func tablesOf(goal certs.Goal) map[table]entries {
	all := map[table]entries{challenges: {}, redirects: {}, scriptNames: {}}
	if goal.Thumbprint != "" && text.ConsistsOf(goal.Thumbprint, "_-") { // It becomes a part of commands.
		for _, name := range goal.Challenges {
			all[challenges][string(name)] = goal.Thumbprint
		}
	}
	for name, isRedirected := range goal.Redirects {
		if !isRedirected {
			all[redirects][string(name)] = no
			continue
		}
		all[redirects][string(name)] = yes
		if !name.IsWildcard() {
			all[scriptNames][string(name)] = ""
		}
	}
	return all
}

func (e entries) text() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(e)) {
		b.WriteString(strings.TrimSpace(name+" "+e[name]) + "\n")
	}
	return b.String()
}

// writeTables writes the files that are missing or differ.
func writeTables(goal certs.Goal) error {
	for t, wanted := range tablesOf(goal) {
		text := wanted.text()
		found, err := os.ReadFile(t.path(goal.Dir))
		if err == nil && string(found) == text {
			continue
		}
		if err := atomicfile.WriteBytes(t.path(goal.Dir), []byte(text)); err != nil {
			return err
		}
	}
	return nil
}

func (t table) path(dir certs.Dir) string { return filepath.Join(string(dir), string(t)) }

// TablePaths returns the files beside the certificates that the lines for HTTPS of some release name.
func TablePaths(dir certs.Dir) []string {
	return []string{challenges.path(dir), redirects.path(dir), scriptNames.path(dir)}
}

// object returns the words by which commands name the table.
func (t table) object(dir certs.Dir) string {
	if t == scriptNames {
		return "acl " + t.path(dir)
	}
	return "map " + t.path(dir)
}

// syncTable changes a worker's table, and reads it back. It reports whether the worker has the table.
func syncTable(ctx context.Context, to haproxyapi.Sender, object string, wanted entries) (bool, error) {
	listing, err := ask(ctx, to, "show "+object)
	if err != nil || strings.HasPrefix(listing, "Unknown") {
		return false, err
	}
	commands := tableChanges(object, listing, wanted)
	if len(commands) == 0 {
		return true, nil
	}
	for _, command := range commands {
		reply, err := ask(ctx, to, command)
		if err != nil {
			return false, err
		}
		if reply != "" {
			return false, refusalOf(command, reply)
		}
	}
	listing, err = ask(ctx, to, "show "+object)
	if err == nil && len(tableChanges(object, listing, wanted)) > 0 {
		return false, fmt.Errorf("HAProxy's %s differs after the update; check whether another program changes it", object)
	}
	return true, err
}

// tableChanges returns the commands for a table whose listing has rows of "REFERENCE NAME VALUE".
func tableChanges(object, listing string, wanted entries) (commands []string) {
	missing := maps.Clone(wanted)
	for row := range strings.Lines(listing) {
		reference, entry, _ := strings.Cut(strings.TrimSpace(row), " ")
		name, value, _ := strings.Cut(entry, " ")
		want, isWanted := missing[name]
		switch {
		case !isWanted:
			commands = append(commands, fmt.Sprintf("del %s #%s", object, reference))
		case value != want:
			commands = append(commands, fmt.Sprintf("set %s #%s %s", object, reference, want))
		}
		delete(missing, name)
	}
	for name, value := range missing {
		commands = append(commands, strings.TrimSpace(fmt.Sprintf("add %s %s %s", object, name, value)))
	}
	return commands
}
