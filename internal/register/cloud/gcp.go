package cloud

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"
)

// gce is a machine in Google's Compute Engine.
type gce struct {
	metadata
	etag string // the version of the last answer about preemption
}

// longPoll is how long the metadata service waits for a change.
const longPoll = 10 * time.Second

func newGCE() *gce {
	host := cmp.Or(os.Getenv("GCE_METADATA_HOST"), "169.254.169.254") // The variable is that of Google's own libraries.
	return &gce{metadata{"http://" + host + "/computeMetadata/v1/instance/", "Metadata-Flavor", "Google"}, "NONE"}
}

// Describe returns the machine's name as its id: the claims of its identity token have that, too.
func (g *gce) Describe(ctx context.Context) (id, zone string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	id, _, err = g.get(ctx, "name")
	if err == nil {
		zone, _, err = g.get(ctx, "zone") // projects/NUMBER/zones/ZONE
	}
	return id, zone[strings.LastIndexByte(zone, '/')+1:], err
}

// Notice tells of a graceful shutdown, which the project has to allow, of maintenance that stops the machine, and of the end of a spot
// machine, which comes 30 seconds before.
func (g *gce) Notice(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, longPoll+timeout)
	defer cancel()
	state, _, err := g.get(ctx, "shutdown-details/stop-state")
	if err != nil || strings.Contains(state, "STOP") { // PENDING_STOP, then STOPPING
		return state, err
	}
	event, _, err := g.get(ctx, "maintenance-event")
	if err != nil || event == "TERMINATE_ON_HOST_MAINTENANCE" { // With MIGRATE_ON_HOST_MAINTENANCE the machine goes on.
		return event, err
	}
	wait := "?wait_for_change=true&timeout_sec=" + strconv.Itoa(int(longPoll.Seconds())) + "&last_etag=" + url.QueryEscape(g.etag)
	preempted, etag, err := g.get(ctx, "preempted"+wait)
	g.etag = cmp.Or(etag, g.etag)
	if preempted == "TRUE" {
		return "preempted", nil
	}
	return "", err
}

// NumericID returns the number of this machine in GCP. Its name is unique only within a zone.
func NumericID(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	id, _, err := newGCE().get(ctx, "id")
	return id, err
}

// gcpToken returns an identity token that names the machine.
func gcpToken(ctx context.Context, audience string) (string, error) {
	token, _, err := newGCE().get(ctx, "service-accounts/default/identity?format=full&audience="+url.QueryEscape(audience))
	if err == nil && token == "" {
		err = errors.New("the machine has no service account")
	}
	return token, err
}
