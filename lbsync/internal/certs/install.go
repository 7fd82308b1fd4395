package certs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"rollcall/internal/model/https"
	"rollcall/registry/client"
)

const (
	// batchSize is how many certificates share a request for their keys, and a check.
	batchSize = 250
	// faultDelay is how long a failure that may pass is kept out of the report, where it would raise an alert.
	faultDelay = 10 * time.Second
	// The pause after a failure doubles from minRetry to maxRetry. It is finalRetry if the load balancer has refused the certificate.
	minRetry   = 100 * time.Millisecond
	maxRetry   = 15 * time.Second
	finalRetry = time.Minute
)

// A failure says why a certificate is not installed.
type failure struct {
	of             *https.Certificate
	reason         string
	isFinal        bool
	since, retryAt time.Time
	// isHarmless is true if the name has another certificate meanwhile, see [round.substitute].
	isHarmless bool
}

var errSubstituted = errors.New("the node has another certificate")

// backoff returns a pause that is as long as the trouble has lasted.
func backoff(since time.Time) time.Duration { return min(max(time.Since(since), minRetry), maxRetry) }

// installDue fetches, checks and writes each certificate once, for the first of its names. The others share the result.
func (r *round) installDue(ctx context.Context) {
	due := r.shareInstalled(r.due())
	var firsts https.Sites
	firstByKey := map[string]https.Name{}
	for _, site := range due {
		if firstByKey[site.Key] == "" {
			firstByKey[site.Key] = site.Name
			firsts = append(firsts, site)
		}
	}
	for batch := range slices.Chunk(firsts, batchSize) {
		if ctx.Err() == nil {
			r.install(ctx, batch)
		}
	}
	for _, site := range r.shareInstalled(due) {
		failed, hasFailed := r.failures[firstByKey[site.Key]]
		if hasFailed {
			r.failures[site.Name] = failed
		}
	}
}

// due returns the sites whose certificates should be installed now.
func (r *round) due() (due []https.Site) {
	previous := r.failures
	r.failures = map[https.Name]failure{}
	for _, site := range r.sites {
		if !r.needsFile(site) {
			continue
		}
		if f := r.files[site.Name]; f != nil && f.id == site.Certificate.ID() {
			f.upload = uploadOf(site)
			continue
		}
		if reason := r.objection(site); reason != "" {
			r.faults[site.Name] = reason
			continue
		}
		if previous[site.Name].of == site.Certificate {
			r.failures[site.Name] = previous[site.Name]
		}
		if !r.now.Before(r.failures[site.Name].retryAt) {
			due = append(due, site)
		}
	}
	return due
}

func uploadOf(site https.Site) string {
	if site.Key == site.Name.Key(https.IssuedDir) {
		return ""
	}
	return site.Key
}

// needsFile is false for a name that a wildcard covers, unless the operator's configuration names its file.
func (r *round) needsFile(site https.Site) bool {
	if site.Certificate == nil {
		return false
	}
	if https.Lists(site.Certificate.Leaf(), site.Name) {
		return r.takes(site) || site.Name.IsWildcard() && r.takesBelow(site.Name)
	}
	return r.files[site.Name] != nil && r.namedIn(site.Name) != ""
}

func (r *round) takesBelow(wildcard https.Name) bool {
	return slices.ContainsFunc(r.sites, func(s https.Site) bool { return s.Name.Wildcard() == wildcard && r.takes(s) })
}

// objection returns why a site's certificate must not be installed, as far as that shows without its key.
func (r *round) objection(site https.Site) string {
	c := site.Certificate
	current := r.files.covering(site.Name)
	switch {
	case r.hasExpired(site.Name):
		return "the registry's certificate has expired"
	case !c.Validity().Contains(r.now):
		return "the registry's certificate is not valid yet; check this machine's clock"
	case c.IsUploaded || current == nil || current.hasExpired(r.now) || current.sourceIn(r.state).IsRemoved:
		return ""
	case current.sourceIn(r.state).Err != nil:
		return "the uploaded certificate cannot be read from the registry, so its previous value stays"
	case r.trust.has(current) && !r.trust.hasChain(c.ID(), c.Chain):
		return "this machine does not trust the new certificate's CA, so the previous certificate stays"
	}
	return ""
}

// install gets the keys of some sites, has the load balancers check the files, and puts these in place.
func (r *round) install(ctx context.Context, sites https.Sites) {
	keys := r.openKeys(ctx, sites)
	made := files{}
	var drafts []File
	for _, site := range sites {
		f, err := r.newFile(site, keys[site.Key])
		if err != nil {
			r.fail(site, err)
			continue
		}
		draft, err := r.dir.draft(f)
		if err != nil {
			r.fail(site, err)
			continue
		}
		made[site.Name] = f
		drafts = append(drafts, draft)
	}
	refused, err := r.check(ctx, drafts)
	for _, site := range sites {
		switch words, isRefused := refused[site.Name]; {
		case made[site.Name] == nil:
		case err != nil:
			r.fail(site, fmt.Errorf("failed to check the certificate: %w", err))
		case isRefused:
			r.failures[site.Name] = failure{of: site.Certificate, reason: refusal(words), isFinal: true, retryAt: r.now.Add(finalRetry)}
		default:
			r.put(site, made[site.Name])
		}
	}
	r.noteDisk(r.dir.endDrafts())
}

func refusal(words string) string { return "the load balancer rejects the certificate: " + words }

// openKeys returns the private keys by their place in the registry. The token needs no node, and so works while all nodes are older.
func (r *round) openKeys(ctx context.Context, sites https.Sites) map[string]client.SiteKey {
	keys := map[string]client.SiteKey{}
	var missing []string
	for _, site := range sites {
		key, err := r.token.Open(site.Certificate)
		if err == nil {
			keys[site.Key] = client.SiteKey{PEM: string(key)}
		} else {
			missing = append(missing, site.Key)
		}
	}
	if len(missing) == 0 {
		return keys
	}
	opened, err := r.registry.OpenKeys(ctx, missing)
	for i, key := range missing {
		if err != nil {
			keys[key] = client.SiteKey{Error: err.Error()}
		} else {
			keys[key] = opened[i]
		}
	}
	return keys
}

// newFile returns the file of a site's certificate, or a substitute if the node has sent the key of another one.
func (r *round) newFile(site https.Site, key client.SiteKey) (*file, error) {
	if key.Error != "" {
		return nil, errors.New("failed to get the private key: " + key.Error)
	}
	chain := string(site.Certificate.ChainPEM())
	if key.Chain != "" && key.Chain != chain {
		return r.substitute(site, key)
	}
	return r.dir.parse(site.Name, []byte(chain+key.PEM))
}

// substitute returns the node's certificate if that is newer than the installed one. Both sides of a partition renew, and the only node
// with the latest key may never return.
func (r *round) substitute(site https.Site, key client.SiteKey) (*file, error) {
	lacksKey := errors.New("failed to get the private key: the node has another certificate; check that all nodes reach each other")
	f, err := r.dir.parse(site.Name, []byte(key.Chain+key.PEM))
	if err != nil || site.Certificate.IsUploaded {
		return nil, lacksKey
	}
	site.Certificate = &https.Certificate{Chain: f.Chain}
	current := r.files[site.Name]
	switch {
	case r.objection(site) != "":
		return nil, lacksKey
	case current == nil || f.leaf().NotBefore.After(current.leaf().NotBefore):
		return f, nil
	case current.id == f.id && r.now.Before(f.validity.OverdueAt()):
		return nil, errSubstituted
	}
	return nil, lacksKey
}

// check asks each load balancer that may load the files.
func (r *round) check(ctx context.Context, drafts []File) (map[https.Name]string, error) {
	all := map[https.Name]string{}
	for _, b := range r.balancers {
		if len(drafts) == 0 {
			break
		}
		refused, err := b.outlet.Check(ctx, drafts)
		if err != nil && b.takesPart(r.invitation()) {
			return nil, err
		}
		maps.Copy(all, refused)
	}
	return all, nil
}

func (r *round) put(site https.Site, f *file) {
	if err := r.dir.put(f); err != nil {
		r.fail(site, err)
		return
	}
	f.upload = uploadOf(site)
	r.files[f.Name] = f
	delete(r.leaving, f.Name)
	delete(r.failures, f.Name)
	r.log.Info("certificate installed", "name", f.Name, "id", f.id, "expires", f.validity.End)
	if f.id != site.Certificate.ID() {
		r.fail(site, errSubstituted)
	}
}

func (r *round) fail(site https.Site, err error) {
	since := r.failures[site.Name].since
	if since.IsZero() {
		since = r.now
	}
	r.failures[site.Name] = failure{
		of: site.Certificate, reason: err.Error(), since: since, retryAt: time.Now().Add(backoff(since)),
		isHarmless: errors.Is(err, errSubstituted),
	}
}
