package follow

import (
	"context"
	"os"
	"path"
	"strings"
	"sync"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/registry/client"
)

// Certificates follows the certificates for visitors. It shows what the registry has now. What stays after a key is lost is up to its user,
// who has the files.
type Certificates struct {
	mirror   *mirror
	routes   *Routes // also if the configuration has none
	client   *client.Client
	watchers []chan<- struct{}

	mu      sync.Mutex // guards what follows
	entries *entrySet  // nil unless state lacks a change
	state   *https.State
	refusal error
}

// certificateRules keep a node from taking back a renewal or a removal.
var certificateRules = ledgerRules{
	ignores:         isNeverKept,
	isVoid:          func(value string) bool { return value == https.Removed },
	yieldsToRestore: endsCertificate,
	putsBack:        true,
	savesDigests:    true,
}

// endsCertificate reports whether a fact is one of those that "registry https rm" leads to.
func endsCertificate(key string, f fact) bool {
	dir := path.Dir(dirs.HTTPS + "/" + key)
	isSwitchedOff := f.Value == https.No && (dir == https.AddedDir || dir == https.ConfirmedDir)
	return f.Removed || f.Value == https.Removed || isSwitchedOff
}

// isNeverKept reports whether a key is about the nodes' account at the CA or their orders. Load balancers must answer for the account
// that the nodes use now.
func isNeverKept(key string) bool {
	isOfName := strings.Contains(key, "/")
	return isForNodes(key) || !isOfName && dirs.HTTPS+"/"+key != https.EnabledKey
}

// isForNodes reports whether a key is of no concern to load balancers.
func isForNodes(key string) bool {
	dir, _, _ := strings.Cut(key, "/")
	dir = dirs.HTTPS + "/" + dir
	return dir == https.OrdersDir || dir == https.RequestsDir
}

// newCertificates returns nil unless lbsync can expect to get private keys. The routes may be nil.
func newCertificates(cfg *config.Config, o Options, routes *Routes) *Certificates {
	registry, isRegistry := o.Source.(*registrySource)
	hasOnlyFeeds := len(cfg.Targets) == 0 && cfg.Listen != ""
	if !isRegistry || hasOnlyFeeds || !expectsKeys(cfg) {
		return nil
	}
	if routes == nil {
		routes = newRoutes(nil, o, "")
	}
	c := &Certificates{routes: routes, client: registry.client}
	c.mirror = o.newMirror(dirs.HTTPS, c)
	c.mirror.ledger = o.newLedger(dirs.HTTPS, ledgerPath(cfg.SharedStateDir(), "registry-https.json"), certificateRules)
	return c
}

// expectsKeys reports whether lbsync has joined, or is told that an access rule gives its credential the keys.
func expectsKeys(cfg *config.Config) bool {
	isAskedFor := cfg.HTTPS != nil && *cfg.HTTPS && cfg.TLS.CACert != ""
	return isAskedFor || mayOpenKeys(cfg.TLS)
}

func mayOpenKeys(files config.TLS) bool {
	text, _ := os.ReadFile(files.Cert) // The client reports a missing file.
	chain, err := pki.ParseCerts(text)
	if err != nil || len(chain) == 0 || files.CACert == "" {
		return false
	}
	id, _ := pki.IdentityOf(chain[0])
	return id.Role == pki.Balancer || id.Role == pki.Node
}

// Watch adds a signal with one slot for each change. Call it before the Follower runs.
func (c *Certificates) Watch(changed chan<- struct{}) {
	c.watchers = append(c.watchers, changed)
	c.routes.Watch(changed)
}

// State returns nil until the registry has answered. The error says that it refuses to show the certificates.
func (c *Certificates) State() (*https.State, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries != nil {
		values := make(map[string]string, c.entries.len())
		for e := range c.entries.all {
			if !isForNodes(e.Key) {
				values[dirs.HTTPS+"/"+e.Key] = e.Value
			}
		}
		c.state = https.NewState(values, c.state)
		c.entries = nil
	}
	return c.state, c.refusal
}

// Routes returns the routes as nodes should see them: with those that lbsync keeps, and without this load balancer's limits.
func (c *Certificates) Routes() (all route.Entries, isKnown bool) {
	snapshot := c.routes.Snapshot()
	for _, e := range c.routes.withKept(snapshot.Entries) {
		if e.Fault != (route.Fault{}) && e.Fault == c.routes.limits.Check(e.Route) {
			e.Fault = route.Fault{}
		}
		all = append(all, e)
	}
	return all, snapshot.Known || isRefusal(snapshot.Err)
}

// OpenKeys calls [client.Client.OpenKeys].
func (c *Certificates) OpenKeys(ctx context.Context, keys []string) ([]client.SiteKey, error) {
	return c.client.OpenKeys(ctx, keys)
}

func (c *Certificates) update(_ context.Context, u update) {
	if u.change != nil && isForNodes(u.change.Key) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state == nil || c.refusal != nil || len(u.set)+len(u.removed) > 0 {
		c.entries = &u.entries
		c.refusal = nil
		wake(c.watchers)
	}
}

// fail notes only a refusal. The services say it if the registry does not answer.
func (c *Certificates) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusal == nil && isRefusal(err) {
		c.refusal = err
		wake(c.watchers)
	}
}

func (c *Certificates) inherit(previous *Certificates) {
	c.mirror.inherit(previous.mirror)
	c.state, c.refusal = previous.State()
}

// once lists the certificates, and the routes unless they are known. A failure leaves them unknown.
func (c *Certificates) once(ctx context.Context) {
	err := c.mirror.once(ctx)
	if err == nil && !c.routes.Snapshot().Known {
		_ = c.routes.mirror.once(ctx)
	}
}
