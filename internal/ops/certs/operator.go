// Package certs is the operator's side of HTTPS: it enables it, uploads, orders, removes and lists certificates, and waits until all
// load balancers serve them.
//
// A command plans its edits, and asks [https.State.Sites] what they will do before it writes any.
package certs

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/https"
	"rollcall/internal/model/pki"
	"rollcall/internal/ops"
	"rollcall/registry/client"
)

// An Operator changes certificates.
type Operator struct {
	ops.Session
	// Done is called when the registry has a change, before the wait.
	Done func(Change) error
}

// A Change is what an [Operator] has written.
type Change struct {
	// Action is the name of the subcommand.
	Action string `json:"action"`
	// Names are the affected names. Unchanged lists the ones that needed no change.
	Names     []https.Name `json:"names"`
	Unchanged []https.Name `json:"unchanged,omitempty"`
	CA        string       `json:"ca,omitempty"`
	Email     string       `json:"email,omitempty"`

	lines []string
}

// String returns the lines that people read.
func (c Change) String() string { return strings.Join(c.lines, "\n") }

// An edit sets a key. One without a value deletes the marker [https.Removed].
type edit struct{ key, value string }

// A plan has a command's edits in their order, what it says, and what it waits for.
type plan struct {
	Change
	edits   []edit
	goals   []goal
	remarks remarks
}

func newPlan(action string) *plan {
	return &plan{Action: action, Names: []https.Name{}}
}

func (p *plan) set(key, value string) { p.edits = append(p.edits, edit{key, value}) }

// flush moves the remarks so far into the output.
func (p *plan) flush() {
	p.lines = append(p.lines, p.remarks.lines()...)
	p.remarks = remarks{}
}

func (p *plan) say(format string, args ...any) {
	p.flush()
	p.lines = append(p.lines, text.Printable(fmt.Sprintf(format, args...)))
}

func (p *plan) expect(g goal) {
	p.Names = append(p.Names, g.name)
	p.goals = append(p.goals, g)
}

// apply carries out a plan. The view is from before it.
func (o Operator) apply(ctx context.Context, v view, p *plan) error {
	if err := o.write(ctx, p.edits...); err != nil {
		return err
	}
	next := v.after(p.edits...)
	p.flush()
	p.CA = next.CA
	p.Email = next.Email
	if next.IsOptedIn() && !v.IsOptedIn() {
		p.say(`Each load balancer adds port 443 to the frontend of "registry join", with one reload. Open that port in your firewall.`)
		p.say(`For a frontend of your own, "registry https ls" prints the lines to add.`)
	}
	if err := o.Done(p.Change); err != nil {
		return err
	}
	if o.Wait > 0 {
		return o.await(ctx, v, p.goals, o.Wait)
	}
	for _, b := range v.balancers() {
		if b.Error != "" && next.IsUsed() {
			o.Printf("Warning:  %s: %s", b.Name, b.Error)
		}
	}
	return nil
}

func (o Operator) write(ctx context.Context, edits ...edit) error {
	for i, e := range edits {
		err := o.writeOne(ctx, e)
		if err == nil {
			continue
		}
		if i > 0 { // An interrupt prints no error.
			o.Printf("Warning:  the change is incomplete; repeat the command")
		}
		return fmt.Errorf("failed to write %s: %w", e.key, err)
	}
	return nil
}

func (o Operator) writeOne(ctx context.Context, e edit) error {
	if e.value != "" {
		_, err := o.Client.Set(ctx, e.key, e.value, client.SetOptions{})
		return err
	}
	value, _, err := o.Value(ctx, e.key)
	if err != nil || strings.TrimSpace(value) != https.Removed {
		return err
	}
	_, err = o.Client.Delete(ctx, e.key, client.DeleteOptions{PrevValue: value})
	if client.IsNotFound(err) {
		return nil
	}
	return err
}

func (o Operator) seal(ctx context.Context, keyPEM string) (string, error) {
	sealed, err := o.Client.SealKey(ctx, keyPEM)
	if errors.Is(err, client.ErrNoHTTPS) {
		const remedy = `upgrade the nodes, or see docs/https.md if they were not set up with "registry init"`
		return "", ops.Refuse("no node that answers can manage certificates, which needs this version and the cluster CA; %s", remedy)
	}
	return sealed, err
}

// readIfSupported fails unless some node manages certificates. It finds out by having a throwaway key sealed.
func (o Operator) readIfSupported(ctx context.Context) (view, error) {
	key, err := pki.NewKey()
	if err != nil {
		return view{}, err
	}
	if _, err := o.seal(ctx, string(key)); err != nil {
		return view{}, err
	}
	return read(ctx, o.Source, nil)
}

// waitingCommand returns a command line to copy, with --wait.
func (o Operator) waitingCommand(args ...string) string {
	if o.Wait == 0 {
		args = append(args, "--wait=1m")
	}
	return o.Command(args...)
}
