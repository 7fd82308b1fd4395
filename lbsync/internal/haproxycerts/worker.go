package haproxycerts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxyapi"
)

const (
	// auditSize is how many unchanged certificates one Sync reads back, to find those that somebody has replaced.
	auditSize = 25
	// abandonedAfter is how long somebody else's transaction may block changes.
	abandonedAfter = 30 * time.Second
	// bufferReserve is the part of HAProxy's buffer that a command may not fill.
	bufferReserve = 1 << 10
)

var (
	errTooLarge = errors.New("a certificate is too large for HAProxy's socket")
	errNoSocket = errors.New("only the master's socket answers")
	errBlocked  = errors.New("another transaction is open")
)

// A worker is what is known about one process of HAProxy.
type worker struct {
	process string
	// config is from when the worker was first seen. Later edits are not in effect.
	config configuration
	// loaded has the certificates that were read back, by path.
	loaded map[string]loaded
	// operatorNames has the names in the operator's certificates, by path.
	operatorNames map[string][]https.Name
	// commits and syncs count those with this worker.
	commits, syncs int
	// transaction is the one that has been open since a time.
	transaction string
	openSince   time.Time
}

type loaded struct {
	id string
	// commit is the number of the one that has installed it; 0 if it was found there.
	commit int
}

func newWorker(process string, c configuration) *worker {
	return &worker{process: process, config: c, loaded: map[string]loaded{}, operatorNames: map[string][]https.Name{}}
}

// apply changes the tables after it adds certificates and before it removes any, so that no redirect leads to a missing one.
// A placeholder comes before its name's challenges are answered, and goes before its name is redirected.
func (w *worker) apply(ctx context.Context, r *haproxyapi.Round, goal certs.Goal) (view, error) {
	st, err := readStore(ctx, r, goal.Dir.Certs())
	if err != nil {
		return view{}, err
	}
	if st.transaction != w.transaction {
		w.transaction = st.transaction
		w.openSince = time.Now()
	}
	v := view{content: newContent(st.hasDirectory), process: w.process, config: w.config, refused: map[https.Name]string{}}
	v.awaitsPlaceholder = map[https.Name]bool{}
	files := inOrder(goal.Files)
	if err := w.audit(ctx, st, files); err != nil {
		return view{}, err
	}
	noteOutranked(files, v.refused)
	if err := w.installAll(ctx, st, files, &v); err != nil {
		return view{}, err
	}
	if err := w.syncPlaceholders(ctx, st, goal, &v); err != nil {
		return view{}, err
	}
	goal.Redirects = servedRedirects(st, goal)
	for t, wanted := range tablesOf(goal) {
		isUsed, err := syncTable(ctx, r, t.object(goal.Dir), wanted)
		if err != nil {
			return view{}, err
		}
		if isUsed {
			v.Tables[t] = wanted
		}
	}
	return v, w.removeOthers(ctx, st, goal.Files, v.refused)
}

// servedRedirects turns off the redirects to files that the worker lacks. A previous certificate or a wildcard is enough.
func servedRedirects(st *store, goal certs.Goal) map[https.Name]bool {
	isServed := map[https.Name]bool{}
	isMissing := map[https.Name]bool{}
	for _, f := range goal.Files {
		isServed[f.Name] = st.serves(f.Path)
		isMissing[f.Name] = !st.serves(f.Path)
	}
	all := maps.Clone(goal.Redirects)
	for name := range all {
		wildcard := name.Wildcard()
		if (isMissing[name] || isMissing[wildcard]) && !isServed[name] && !isServed[wildcard] {
			all[name] = false
		}
	}
	return all
}

// audit reads back the certificates that are not known yet, and the others in turns.
func (w *worker) audit(ctx context.Context, st *store, files []orderedFile) error {
	maps.DeleteFunc(w.loaded, func(path string, _ loaded) bool { return !st.serves(path) })
	w.syncs++
	turns := len(files)/auditSize + 1
	for i, f := range files {
		_, isKnown := w.loaded[f.Path]
		if !st.serves(f.Path) || isKnown && (i+w.syncs)%turns != 0 {
			continue
		}
		has, err := st.has(ctx, f.File)
		switch {
		case err != nil:
			return err
		case !has:
			delete(w.loaded, f.Path)
		case !isKnown:
			w.loaded[f.Path] = loaded{id: f.id}
		}
	}
	return nil
}

// installAll adds the new paths first, because a name may be moving there from a file that is about to lose it.
func (w *worker) installAll(ctx context.Context, st *store, files []orderedFile, v *view) error {
	added := slices.DeleteFunc(slices.Clone(files), func(f orderedFile) bool { return st.stored[f.Path] })
	for _, f := range slices.Concat(added, files) { // The second visit restores the order among overlapping certificates.
		if !st.hasDirectory && !st.stored[f.Path] {
			continue
		}
		err := w.install(ctx, st, f)
		_, isRefused := errors.AsType[refusal](err)
		switch {
		case isRefused:
			for _, name := range f.names {
				v.refused[name] = err.Error()
			}
		case errors.Is(err, errTooLarge):
			v.reloadReason = fmt.Sprintf("the certificate for %s is too large for HAProxy's socket (tune.bufsize)", f.Name)
		case errors.Is(err, errNoSocket):
			v.reloadReason = fmt.Sprintf("HAProxy has lost its runtime socket, which the certificate for %s needs", f.Name)
		case err != nil && !errors.Is(err, errBlocked):
			return err
		}
		for _, name := range f.names {
			v.IDs[name] = w.loaded[f.Path].id
		}
	}
	return nil
}

func (w *worker) install(ctx context.Context, st *store, f orderedFile) error {
	isLoaded := w.loaded[f.Path].id == f.id
	if isLoaded && w.isInOrder(f) {
		return nil
	}
	if err := w.checkSendable(st, f.File); err != nil {
		if isLoaded {
			return nil // A reload would not change the order.
		}
		return err
	}
	if err := w.endTransaction(ctx, st); err != nil {
		return err
	}
	if err := st.put(ctx, f.File); err != nil {
		return err
	}
	w.commits++
	w.loaded[f.Path] = loaded{id: f.id, commit: w.commits}
	return nil
}

// checkSendable returns why only a reload can bring a file to the worker.
func (w *worker) checkSendable(st *store, f certs.File) error {
	switch {
	case !st.round.TakesPayloads():
		return errNoSocket
	case len(haproxyapi.WithPayload(setCommand(f))) > w.config.bufferSize()-bufferReserve:
		return errTooLarge
	}
	return nil
}

func (w *worker) isInOrder(f orderedFile) bool {
	for _, path := range f.after {
		if w.loaded[path].commit >= w.loaded[f.Path].commit {
			return false
		}
	}
	return true
}

// endTransaction aborts an open one. It returns errBlocked while an operator may still commit one for another directory.
func (w *worker) endTransaction(ctx context.Context, st *store) error {
	path := st.transaction
	if path == "" {
		return nil
	}
	if filepath.Dir(path) != st.dir && time.Since(w.openSince) < abandonedAfter {
		return errBlocked
	}
	st.transaction = ""
	w.transaction = ""
	return st.abort(ctx, path)
}

func (w *worker) removeOthers(ctx context.Context, st *store, files []certs.File, refused map[https.Name]string) error {
	others := maps.Clone(st.stored)
	for _, f := range files {
		delete(others, f.Path)
	}
	maps.DeleteFunc(others, func(path string, _ bool) bool { return isPlaceholder(path) })
	return w.removeAll(ctx, st, others, refused)
}

func (w *worker) removeAll(ctx context.Context, st *store, paths map[string]bool, refused map[https.Name]string) error {
	if paths[st.transaction] {
		if err := w.endTransaction(ctx, st); err != nil {
			return err
		}
	}
	for path := range paths {
		err := st.remove(ctx, path)
		if _, isRefused := errors.AsType[refusal](err); isRefused {
			refused[nameOf(path)] = err.Error()
		} else if err != nil {
			return err
		}
	}
	return nil
}

// nameOf reverses [certs.Dir.File].
func nameOf(path string) https.Name {
	name := strings.TrimSuffix(filepath.Base(path), ".pem")
	if parent, isWildcard := strings.CutPrefix(name, "_."); isWildcard {
		name = "*." + parent
	}
	return https.Name(name)
}
