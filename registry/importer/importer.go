// Package importer copies the entries of an etcd, or of another server of its v2 API, into the registry.
package importer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/base/sleep"
	"rollcall/registry"
	"rollcall/registry/client"
)

// writers is how many writes are under way at a time: writes that come together share one sync of the disk.
const writers = 32

// pause is how long a writer waits that a node finds too fast: a node's rate is counted by the second.
const pause = time.Second

// Options say what import does about what it finds.
type Options struct {
	// DryRun decides about each entry and writes none.
	DryRun bool
	// Overwrite gives keys that differ the source's value, but for those with a TTL on both sides.
	Overwrite bool
}

// Outcome says what became of an entry.
type Outcome int

// What became of an entry.
const (
	Open      Outcome = iota // Not written, or not known to be: the import could not go on.
	Made                     // It was not there.
	Replaced                 // It had another value.
	Same                     // It is there.
	Different                // It has another value, and was left.
	Refused                  // It cannot be written.
	Expired                  // Its TTL was over before it was written.
)

// String says it in a word.
func (o Outcome) String() string {
	return [...]string{"open", "made", "replaced", "same", "differs", "refused", "expired"}[o]
}

// Item is an entry of the source, and what became of it.
type Item struct {
	Key     string
	Dir     bool
	Outcome Outcome
	// Why says to people how the entry stays different from the source's. It is empty for the others.
	Why   string
	value string
	ttl   time.Duration // What was left when it was read; 0 means that there is none.
}

// Read reads what there is to copy: all that an etcd shows at and below a key, and what the registry has there.
func Read(ctx context.Context, from, to *client.Client, prefix string, o Options) (*Job, error) {
	j := &Job{Options: o, to: to}
	err := j.readSource(ctx, from, prefix)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	j.there, err = readTarget(ctx, to, prefix)
	return j, err
}

// readSource takes all that an etcd shows at and below a key, directories before what is in them.
func (j *Job) readSource(ctx context.Context, from *client.Client, prefix string) error {
	asked, err := registry.ParseKey(prefix)
	if err != nil {
		return err
	}
	resp, err := from.Get(ctx, prefix, client.GetOptions{Recursive: true, Sorted: true, Quorum: true})
	if err != nil {
		return err
	}
	if len(resp.Omitted) > 0 {
		return &client.Error{
			Code: client.CodeUnauthorized, Message: "The source has left out secrets", Cause: "reading " + resp.Omitted[0] + " needs a rule with secrets: true",
		}
	}
	j.read, j.Index = time.Now(), resp.Index
	eachNode(resp.Node, func(n *client.Node) {
		key, invalid := registry.ParseKey(n.Key)
		if invalid != nil || key != registry.Key(n.Key) || key != asked && !key.IsBelow(asked) {
			err = fmt.Errorf("requested %s, but the source returned the key %q; nothing was written", asked, n.Key)
		}
		j.Items = append(j.Items, &Item{Key: n.Key, value: n.Value, Dir: n.Dir, ttl: time.Duration(n.TTL) * time.Second})
	})
	return err
}

// readTarget returns what the registry has at and below a key, by key.
func readTarget(ctx context.Context, to *client.Client, prefix string) (map[string]*client.Node, error) {
	there := map[string]*client.Node{}
	resp, err := to.Get(ctx, prefix, client.GetOptions{Recursive: true})
	switch {
	case client.IsNotFound(err):
		return there, nil
	case err != nil:
		return nil, err
	}
	eachNode(resp.Node, func(n *client.Node) { there[n.Key] = n })
	return there, nil
}

// eachNode calls f for a node and all below it, a directory before what is in it; not for the root, which nobody makes.
func eachNode(n *client.Node, f func(*client.Node)) {
	if n == nil {
		return
	}
	if n.Key != "" && n.Key != "/" {
		f(n)
	}
	for _, child := range n.Nodes {
		eachNode(child, f)
	}
}

// Job copies the entries of an etcd to the registry.
type Job struct {
	Options
	to *client.Client
	// Items are the entries of the source, directories before what is in them.
	Items []*Item
	// Index is that of the source when it was read.
	Index uint64
	read  time.Time               // When the items' TTLs were what they say.
	there map[string]*client.Node // What the registry had then, by key.
}

// Run decides about each item by what is there, and writes what is to be written. It returns an error when it could not go on.
func (j *Job) Run(ctx context.Context) error {
	levels := map[int][]*Item{}
	blocked := "" // The latest directory of the source that is a file here: below it nothing can be.
	depths := 0
	for _, item := range j.Items {
		if blocked != "" && strings.HasPrefix(item.Key, blocked) {
			item.Outcome = Refused
			continue
		}
		if item.judge(j.there[item.Key], j.Overwrite); item.Outcome == Refused && item.Dir {
			blocked = item.Key + "/"
		}
		depth := strings.Count(item.Key, "/")
		depths = max(depths, depth)
		levels[depth] = append(levels[depth], item)
	}
	if j.DryRun {
		return nil
	}
	var err error
	for depth := range depths + 1 { // A directory has its own TTL before there is something in it.
		if err == nil {
			err = j.write(ctx, levels[depth])
			continue
		}
		for _, item := range levels[depth] {
			item.reopen()
		}
	}
	return err
}

// reopen takes the decision back to write an item.
func (i *Item) reopen() {
	if i.Outcome == Made || i.Outcome == Replaced {
		i.Outcome = Open
	}
}

// judge compares an item with what is there, nil if nothing is.
func (i *Item) judge(there *client.Node, overwrite bool) {
	switch {
	case there == nil:
		i.Outcome, i.Why = Made, ""
	case there.Dir && !i.Dir:
		i.Outcome, i.Why = Refused, "a directory in the registry, a value in the source"
	case !there.Dir && i.Dir:
		i.Outcome, i.Why = Refused, "a value in the registry, a directory in the source; everything below it is refused too"
	case i.Dir, there.Value == i.value && (there.TTL > 0) == (i.ttl > 0):
		i.Outcome = Same
	case there.TTL > 0 && i.ttl > 0:
		i.Outcome, i.Why = Different, "different value, with a TTL on both sides"
	case overwrite:
		i.Outcome, i.Why = Replaced, ""
	case there.Value != i.value:
		i.Outcome, i.Why = Different, "different value"
	case there.TTL > 0:
		i.Outcome, i.Why = Different, "a TTL in the registry, none in the source"
	default:
		i.Outcome, i.Why = Different, "a TTL in the source, none in the registry"
	}
}

// write brings items of one depth to the registry. After the first error no more is begun, and what is under way is awaited.
func (j *Job) write(ctx context.Context, items []*Item) error {
	var group errgroup.Group
	group.SetLimit(writers)
	var stopped atomic.Bool
	for _, item := range items {
		if item.Outcome != Made && item.Outcome != Replaced {
			continue
		}
		group.Go(func() error {
			if stopped.Load() {
				item.reopen()
				return nil
			}
			err := j.writeOne(ctx, item)
			if err != nil {
				stopped.Store(true)
				item.reopen()
			}
			return err
		})
	}
	return group.Wait()
}

// writeOne writes an item, and notes what came of it. An error is one that the next item would have, too.
func (j *Job) writeOne(ctx context.Context, item *Item) error {
	for {
		err := j.put(ctx, item)
		refusal, isRefusal := errors.AsType[*client.Error](err)
		switch {
		case err == nil:
			return nil
		case !isRefusal || client.IsUnavailable(err) || client.IsOutcomeUnknown(err):
			return err
		case refusal.Status == http.StatusTooManyRequests:
			if !sleep.For(ctx, pause) {
				return ctx.Err()
			}
		case refusal.Code == codeLimit, refusal.Code == client.CodeUnauthorized:
			return err
		default:
			item.Outcome, item.Why = Refused, refusal.Error()
			return nil
		}
	}
}

// codeLimit is a node's answer when it is full.
const codeLimit client.Code = 120

// put does the write that an item was judged to need.
func (j *Job) put(ctx context.Context, item *Item) error {
	opts := client.SetOptions{Dir: item.Dir, NoValueOnSuccess: true}
	if item.ttl > 0 {
		if opts.TTL = item.ttl - time.Since(j.read); opts.TTL <= 0 {
			item.Outcome = Expired
			return nil
		}
	}
	if item.Outcome == Made {
		opts.PrevExist = client.PrevAbsent
	}
	_, err := j.to.Set(ctx, item.Key, item.value, opts)
	if !client.IsExists(err) {
		return err
	}
	// Somebody else has made it meanwhile: a host that heartbeats here already, or another import.
	resp, err := j.to.Get(ctx, item.Key, client.GetOptions{})
	if err != nil {
		return fmt.Errorf("%s: %w", item.Key, err)
	}
	item.judge(resp.Node, false)
	return nil
}
