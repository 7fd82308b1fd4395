package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/ops/machines"
	"rollcall/registry/httpapi"
)

// drainPath is where a machine is taken out of service, and where one asks how far that is.
const drainPath = "/v1/hosts/{instance_id}/drain"

const (
	// maxDrainTimeout is as long as AWS holds a machine that is to end.
	maxDrainTimeout = 48 * time.Hour
	// patience is less than what proxies and the node's port give a request.
	patience = 20 * time.Second
)

// hosts takes machines out of service for clients.
type hosts struct {
	machines *machines.Machines
	ready    func() error // nil once the node has the state of the other nodes
	audit    func(httpapi.Change)

	// patience is how long a request waits for the end.
	patience time.Duration

	running singleflight.Group // by instance id
	tasks   chan func(ctx context.Context)
	stopped chan struct{}
}

// openHosts makes what the parts of this process ask. What they change is in the audit log, too.
func (n *Node) openHosts() {
	n.inside = httpapi.New(n.store, httpapi.Options{Name: n.cfg.Name, Refuse: n.synced, Audit: func(c httpapi.Change) {
		c.Caller = "this node"
		n.addToAudit(c)
	}})
	if n.cluster != nil {
		n.inside = n.cluster.contact.announce(n.inside)
	}
	n.hosts = &hosts{
		machines: n.Machines(), ready: n.synced, audit: n.addToAudit, patience: patience,
		tasks: make(chan func(context.Context)), stopped: make(chan struct{}),
	}
}

// Machines returns the machines that are registered at this node.
func (n *Node) Machines() *machines.Machines {
	return &machines.Machines{Client: n.Client(), Reports: dirs.Reports, Elsewhere: n.reportsElsewhere, Secret: n.secret, Log: n.log}
}

// run does what clients ask for until ctx ends. What is not done then, another call at another node finishes.
func (h *hosts) run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	defer close(h.stopped)
	for {
		select {
		case task := <-h.tasks:
			group.Go(func() { task(ctx) })
		case <-ctx.Done():
			return
		}
	}
}

// ServeHTTP implements [http.Handler]. A POST begins or joins a departure, a GET asks about it.
func (h *hosts) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	id := r.PathValue("instance_id")
	if err := machines.CheckID(id); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if err := h.ready(); err != nil {
		unavailable(w, err)
		return
	}
	switch r.Method {
	case http.MethodPost:
		h.drain(w, r, id)
	case http.MethodGet, http.MethodHead:
		h.answer(w, r, id)
	default:
		w.Header().Set("Allow", "GET, HEAD, POST")
		http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
	}
}

// drain takes a machine out of service, and answers when that is done or takes too long for a request.
func (h *hosts) drain(w http.ResponseWriter, r *http.Request, id string) {
	r.Body = http.MaxBytesReader(w, r.Body, 1<<10)
	timeout, err := time.ParseDuration(cmp.Or(r.FormValue("timeout"), machines.DrainTimeout.String()))
	if err != nil || timeout < 0 || timeout > maxDrainTimeout {
		http.Error(w, fmt.Sprintf("timeout must be a duration such as 5m, at most %v", maxDrainTimeout), http.StatusBadRequest)
		return
	}
	if key := h.keyAt(r.Context(), id); key != "" {
		http.Error(w, fmt.Sprintf("%s is the address of %s; use its machine's name or instance ID", id, key), http.StatusBadRequest)
		return
	}
	by := h.record(r, id)
	done := h.running.DoChan(id, func() (any, error) {
		return nil, h.do(func(ctx context.Context) error {
			_, err := h.machines.Drain(ctx, id, machines.Departure{By: by, Timeout: timeout, Stay: machines.Stay})
			return err
		})
	})
	select {
	case result := <-done:
		if result.Err != nil {
			unavailable(w, result.Err)
			return
		}
	case <-time.After(h.patience):
	case <-r.Context().Done():
	}
	h.answer(w, r, id)
}

// resume has this node work on a departure, too: the node that has begun it may have died.
func (h *hosts) resume(id string, mark drain.Mark) {
	h.running.DoChan(id+" "+mark.Deadline.String(), func() (any, error) {
		return nil, h.do(func(ctx context.Context) error {
			_, err := h.machines.Resume(ctx, id, mark)
			return err
		})
	})
}

// record writes a request into the audit log, and returns who makes it.
func (h *hosts) record(r *http.Request, id string) (by string) {
	from, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		from = r.RemoteAddr
	}
	change := httpapi.Change{From: from, Action: "drain", Key: id}
	if caller := httpapi.CallerOf(r); caller != nil {
		change.Caller = caller.String()
	}
	h.audit(change)
	return cmp.Or(change.Caller, from)
}

var errStopping = errors.New("this node is shutting down; retry on another node")

// do runs a task for as long as the node runs. The task goes on if the client has gone.
func (h *hosts) do(task func(ctx context.Context) error) error {
	done := make(chan error, 1)
	select {
	case h.tasks <- func(ctx context.Context) { done <- task(ctx) }:
	case <-h.stopped:
		return errStopping
	}
	err := <-done
	if errors.Is(err, context.Canceled) {
		return errStopping
	}
	return err
}

// The states of a departure.
const (
	stateDraining = "draining"
	stateGone     = "gone"    // no balancer uses the machine
	stateTimeout  = "timeout" // it was removed, and balancers may use it
)

// departure is the answer about a machine.
type departure struct {
	InstanceID string    `json:"instance_id"`
	State      string    `json:"state"`
	Cause      string    `json:"cause,omitempty"`
	Deadline   time.Time `json:"deadline,omitzero"`
}

// answer says how far a departure is: with status 202 if it is not over.
func (h *hosts) answer(w http.ResponseWriter, r *http.Request, id string) {
	mark, drained, err := drain.Get(r.Context(), h.machines.Client, id)
	switch {
	case err != nil:
		unavailable(w, err)
		return
	case (!drained || mark.Deadline.IsZero()) && r.Method != http.MethodPost: // A POST may be about to begin.
		http.Error(w, "no recent drain request for "+id, http.StatusNotFound)
		return
	}
	body := departure{InstanceID: id, State: stateDraining, Cause: mark.Users, Deadline: mark.Deadline}
	switch {
	case mark.Removed && mark.Users == "":
		body.State = stateGone
	case mark.Removed:
		body.State = stateTimeout
	case !mark.Deadline.IsZero():
		h.resume(id, mark)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if body.State == stateDraining {
		w.Header().Set("Location", r.URL.Path)
		w.WriteHeader(http.StatusAccepted)
	}
	_ = json.NewEncoder(w).Encode(body) // If the client has gone, nothing is left to do.
}

func unavailable(w http.ResponseWriter, err error) {
	w.Header().Set("Retry-After", "1")
	http.Error(w, err.Error(), http.StatusServiceUnavailable)
}

// keyAt returns the key of a host whose address was mistaken for its id, or nothing. A machine without entries would count as gone.
func (h *hosts) keyAt(ctx context.Context, id string) string {
	if !snapshot.Name(id).IsAddress() {
		return ""
	}
	if own, err := h.machines.Keys(ctx, id); err != nil || len(own) > 0 {
		return ""
	}
	keys, _ := h.machines.KeysAt(ctx, snapshot.Name(id).MatchesAddress) // The drain reports a failure.
	return cmp.Or(keys...)
}
