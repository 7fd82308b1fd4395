package haproxycerts

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxyapi"
)

// placeholderSuffix ends the path of a placeholder, which is only in the worker's memory. So it never becomes the default certificate,
// and a new worker, which may have new certificates of the operator's, starts without it.
const placeholderSuffix = ".placeholder"

func isPlaceholder(path string) bool { return strings.HasSuffix(path, placeholderSuffix) }

// syncPlaceholders gives the worker exactly those that it needs. It does without one that HAProxy cannot take: port 80 still answers.
func (w *worker) syncPlaceholders(ctx context.Context, st *store, goal certs.Goal, v *view) error {
	names, err := w.failingNames(ctx, st, goal)
	if err != nil {
		return err
	}
	obsolete := maps.Clone(st.stored)
	maps.DeleteFunc(obsolete, func(path string, _ bool) bool { return !isPlaceholder(path) })
	for _, name := range names {
		path := filepath.Join(st.dir, string(name)+placeholderSuffix)
		delete(obsolete, path)
		if st.listed[path] {
			continue
		}
		err := w.installPlaceholder(ctx, st, name, path)
		_, isRefused := errors.AsType[refusal](err)
		switch {
		case errors.Is(err, errBlocked):
			v.awaitsPlaceholder[name] = true
		case isRefused, errors.Is(err, errNoSocket), errors.Is(err, errTooLarge):
		case err != nil:
			return err
		}
	}
	return w.removeAll(ctx, st, obsolete, v.refused)
}

func (w *worker) installPlaceholder(ctx context.Context, st *store, name https.Name, path string) error {
	f, err := certs.NewPlaceholder(name)
	if err != nil {
		return err
	}
	f.Path = path
	return w.install(ctx, st, orderedFile{File: f, id: https.IDOf(f.Chain)})
}

// failingNames returns the goal's names for placeholders, without those that may get some certificate from this worker.
func (w *worker) failingNames(ctx context.Context, st *store, goal certs.Goal) ([]https.Name, error) {
	binds := w.config.directoryBinds(goal.Dir)
	if len(goal.Placeholders) == 0 || !st.hasDirectory || len(binds) == 0 || slices.ContainsFunc(binds, w.config.acceptsUnlistedNames) {
		return nil, nil
	}
	isListed := listedNames(goal.Files)
	var operators []string
	if slices.ContainsFunc(binds, func(b bind) bool { return len(b.paths("crt")) > 1 || b.has("default-crt") }) {
		operators = st.operators
	}
	isUnfitForCommands := func(path string) bool { return haproxyapi.CheckCommand(path) != nil }
	if slices.ContainsFunc(operators, isUnfitForCommands) { // Such a certificate may have any name.
		return nil, nil
	}
	for _, path := range operators {
		names, err := w.namesIn(ctx, st, path)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			isListed[name] = true
		}
	}
	isCovered := func(name https.Name) bool { return isListed[name] || isListed[name.Wildcard()] }
	return slices.DeleteFunc(slices.Clone(goal.Placeholders), isCovered), nil
}

// acceptsUnlistedNames reports whether a bind line may serve a name that no certificate lists: by default, or by a crt-list's filter.
func (c configuration) acceptsUnlistedNames(b bind) bool { return !c.isStrict(b) || b.has("crt-list") }

// listedNames may have more names than the goal, as when an operator has put a file into the directory.
func listedNames(files []certs.File) map[https.Name]bool {
	isListed := map[https.Name]bool{}
	for _, f := range inOrder(files) {
		for _, name := range f.servedNames() {
			isListed[name] = true
		}
	}
	return isListed
}

// namesIn returns the names for which HAProxy serves a certificate of the operator's. It asks once for each worker.
func (w *worker) namesIn(ctx context.Context, st *store, path string) ([]https.Name, error) {
	names, isKnown := w.operatorNames[path]
	if isKnown {
		return names, nil
	}
	reply, err := ask(ctx, st.round, "show ssl cert "+path)
	if err != nil {
		return nil, err
	}
	fields := haproxyapi.Field(reply, "Subject Alternative Name") + "," + haproxyapi.Field(reply, "Subject")
	for _, field := range strings.FieldsFunc(strings.ToLower(fields), func(r rune) bool { return strings.ContainsRune(", /", r) }) {
		names = append(names, https.Name(strings.TrimPrefix(strings.TrimPrefix(field, "dns:"), "cn=")))
	}
	if len(names) > 0 { // An operator's new store is empty until its first commit.
		w.operatorNames[path] = names
	}
	return names, nil
}
