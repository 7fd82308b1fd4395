package cloud

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// azureVM is a machine in Azure.
type azureVM struct {
	metadata
	name atomic.Pointer[string] // nil until it is known
}

func newAzureVM(url string) *azureVM {
	return &azureVM{metadata: metadata{url + "/metadata/", "Metadata", "true"}}
}

// Describe returns the machine's name as its id: scheduled events have that, too. Zones are numbered in each region; the zone is such as
// westeurope-1.
func (a *azureVM) Describe(ctx context.Context) (id, zone string, err error) {
	var machine struct{ Name, Location, Zone string }
	err = a.decode(ctx, "instance/compute?api-version=2021-02-01", &machine)
	return machine.Name, strings.TrimSuffix(machine.Location+"-"+machine.Zone, "-"), err
}

const eventsPath = "scheduledevents?api-version=2020-07-01"

// A scheduledEvent is what Azure is about to do with some machines. All machines of a group see the events of each other.
type scheduledEvent struct {
	EventID                           string `json:"EventId"`
	EventType, EventStatus, NotBefore string
	Resources                         []string
}

// Notice returns the type of an event that ends the machine, or restarts it soon.
func (a *azureVM) Notice(ctx context.Context) (string, error) {
	e, err := a.event(ctx)
	return e.EventType, err
}

// event returns the event for which the machine has to leave now, with the other machines as its resources; an empty one for none.
func (a *azureVM) event(ctx context.Context) (none scheduledEvent, err error) {
	if a.name.Load() == nil {
		name, _, err := a.Describe(ctx)
		if err != nil {
			return none, err
		}
		a.name.Store(&name)
	}
	var scheduled struct{ Events []scheduledEvent }
	if err := a.decode(ctx, eventsPath, &scheduled); err != nil {
		return none, err
	}
	for _, e := range scheduled.Events {
		ends := e.EventType == "Terminate" || e.EventType == "Preempt"   // These come 15 minutes ahead at most.
		restarts := e.EventType == "Reboot" || e.EventType == "Redeploy" // Freeze, the other type, lasts a few seconds.
		if i := slices.Index(e.Resources, *a.name.Load()); i >= 0 && (ends || restarts && isSoon(time.RFC1123, e.NotBefore)) {
			e.Resources = slices.Delete(e.Resources, i, i+1)
			return e, nil
		}
	}
	return none, nil
}

// Approve implements [Approver].
func (a *azureVM) Approve(ctx context.Context, awaitOthers func(ids []string) error) error {
	e, err := a.event(ctx)
	if err != nil || e.EventStatus != "Scheduled" {
		return err
	}
	if len(e.Resources) > 0 {
		if err := awaitOthers(e.Resources); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, _, err = a.do(ctx, http.MethodPost, eventsPath, fmt.Sprintf(`{"StartRequests":[{"EventId":%q}]}`, e.EventID))
	return err
}

func (a *azureVM) decode(ctx context.Context, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	text, _, err := a.get(ctx, path)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(text), into)
}
