package certs

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/https"
	"rollcall/internal/ops"
	"rollcall/internal/security/sitekeys"
)

// Set stores an upload. Unless force is true, one that does not lead to the roots replaces no valid certificate that does.
// A repeated upload is sealed again, because the stored key may be from the backup of another cluster.
func (o Operator) Set(ctx context.Context, u Upload, roots *x509.CertPool, force bool) error {
	v, err := o.readIfSupported(ctx) // A cluster that cannot seal the key may lack TLS, and must not get it.
	if err != nil {
		return err
	}
	sealed, err := o.seal(ctx, u.keyPEM)
	if err != nil {
		return err
	}
	key, _ := pem.Decode([]byte(sealed))
	if key == nil || key.Type != https.SealedKey {
		return errors.New("failed to encrypt the private key: invalid response from the node")
	}
	c := &https.Certificate{Chain: u.chain, Key: key, Origin: https.Origin{Stored: v.nextUploadTime(), IsUploaded: true}}
	p := v.planUpload(c)
	if u.unrelated > 0 {
		o.Printf("Warning:  left out %s: expired, or not part of the chain", text.Count(u.unrelated, "certificate"))
	}
	if !sitekeys.IsTrusted(c.Chain, roots, v.now) {
		if trusted := v.trusted(p.Names, roots); len(trusted) > 0 && !force {
			const format = "certificate not set: it would replace a trusted one for %s, and %s. Use --force to set it anyway"
			return ops.Refuse(format, list(trusted), whyUntrusted(c))
		}
		o.Printf("Warning:  %s", whyUntrusted(c))
	}
	return o.apply(ctx, v, p)
}

// nextUploadTime is later than all uploads, whatever the clocks say, because the latest one wins.
func (v view) nextUploadTime() time.Time {
	next := v.now.UTC()
	for _, stored := range v.Uploaded {
		if c := stored.Certificate; c != nil && !next.After(c.Stored) {
			next = c.Stored.Add(time.Millisecond)
		}
	}
	return next
}

func (v view) planUpload(c *https.Certificate) *plan {
	p := newPlan("set")
	p.edits = v.store(c)
	for _, s := range v.after(p.edits...).sites {
		if !https.Covers(c.Leaf(), s.Name) {
			continue
		}
		if idOf(s.Wanted.Certificate) != c.ID() {
			p.remarks.add(s.Name, `keeps an upload with exactly its name, until that expires or "registry https rm NAME" removes it`)
			continue
		}
		p.expect(goal{name: s.Name, upload: c.ID()})
		if idOf(v.site(s.Name).Wanted.Certificate) == c.ID() {
			p.Unchanged = append(p.Unchanged, s.Name)
			p.remarks.add(s.Name, "has "+describe(s)+" (unchanged)")
		} else {
			p.remarks.add(s.Name, "gets "+describe(s)+"; "+redirection(s.Wanted.Mode))
		}
	}
	p.say("Uploads are not renewed: repeat this command with the next certificate.")
	return p
}

// store returns the edits that put an upload under its first name. No name lacks its certificate between two of them.
func (v view) store(c *https.Certificate) []edit {
	names := https.NamesOf(c.Leaf())
	edits := []edit{{names[0].Key(https.UploadedDir), c.Text()}}
	// An upload that is in the way moves to a name that it still serves. Each name has one certificate, so the moves form no cycle.
	for place := names[0]; v.stillServed(place, c) != ""; {
		previous := v.Uploaded[place].Certificate
		place = v.stillServed(place, c)
		edits = slices.Insert(edits, 0, edit{place.Key(https.UploadedDir), previous.Text()})
	}
	for _, place := range slices.Sorted(maps.Keys(v.Uploaded)) {
		key := place.Key(https.UploadedDir)
		isOverwritten := slices.ContainsFunc(edits, func(e edit) bool { return e.key == key })
		overlaps := slices.ContainsFunc(names, func(name https.Name) bool { return lists(v.Uploaded[place].Certificate, name) })
		if overlaps && !isOverwritten && v.stillServed(place, c) == "" {
			edits = append(edits, edit{key, https.Removed})
		}
	}
	return edits
}

// stillServed returns a name that needs the upload at some place even after a newer one; empty for none.
func (v view) stillServed(place https.Name, newer *https.Certificate) https.Name {
	c := v.Uploaded[place].Certificate
	if c == nil {
		return ""
	}
	for _, name := range https.NamesOf(c.Leaf()) {
		if v.site(name).Wanted.Certificate == c && !lists(newer, name) {
			return name
		}
	}
	return ""
}

// trusted returns the names whose visitors get a valid and trusted certificate.
func (v view) trusted(names []https.Name, roots *x509.CertPool) (found []https.Name) {
	for _, name := range names {
		c := v.visited(name).Wanted.Certificate
		if v.isValid(c) && sitekeys.IsTrusted(c.Chain, roots, v.now) {
			found = append(found, name)
		}
	}
	return found
}

func whyUntrusted(c *https.Certificate) string {
	last := c.Chain[len(c.Chain)-1]
	if https.IsSelfSigned(last) {
		return fmt.Sprintf("this machine does not trust its CA %q, so browsers may refuse it", last.Issuer)
	}
	const causes = "an intermediate certificate is missing (use fullchain.pem), or the CA is private, such as a CDN's origin CA"
	return fmt.Sprintf("this machine does not trust its issuer %q: %s", last.Issuer, causes)
}
