package certs

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"maps"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/https"
	"rollcall/internal/ops"
)

// Set stores an upload. Unless force is true, it refuses one that would provably break a site, and a suspect one begins no redirect.
// A repeated upload is sealed again, because the stored key may be from the backup of another cluster.
func (o Operator) Set(ctx context.Context, u Upload, roots *x509.CertPool, force bool) error {
	v, err := o.readIfSupported(ctx) // A cluster that cannot seal the key may lack TLS, and must not get it.
	if err != nil {
		return err
	}
	chain, err := u.chainAt(v.now)
	if err != nil {
		return err
	}
	key, err := o.sealBlock(ctx, u.keyPEM)
	if err != nil {
		return err
	}
	found := v.vet(u, chain, roots)
	origin := https.Origin{Stored: v.nextUploadTime(), IsUploaded: true, IsSuspect: found.isSuspect && !force}
	c := &https.Certificate{Chain: chain, Key: key, Origin: origin}
	p := v.planUpload(c)
	if unused := len(u.certs) - len(chain); unused > 0 {
		o.Printf("Warning:  left out %s: expired, or not part of the chain", text.Count(unused, "certificate"))
	}
	refusal := found.defect
	if refusal == "" && found.distrust != "" {
		refusal = v.objection(c, found, p.Names, roots)
	}
	if refusal != "" && !force {
		return ops.Refuse("certificate not set: %s. Use --force to set it anyway", refusal)
	}
	o.warnOfUpload(c, found)
	return o.apply(ctx, v, p)
}

func (o Operator) sealBlock(ctx context.Context, keyPEM string) (*pem.Block, error) {
	sealed, err := o.seal(ctx, keyPEM)
	if err != nil {
		return nil, err
	}
	key, _ := pem.Decode([]byte(sealed))
	if key == nil || key.Type != https.SealedKey {
		return nil, errors.New("failed to encrypt the private key: invalid response from the node")
	}
	return key, nil
}

func (o Operator) warnOfUpload(c *https.Certificate, found verdict) {
	if reason := cmp.Or(found.defect, found.distrust); reason != "" {
		o.Printf("Warning:  %s", reason)
	}
	if found.distrust != "" && !c.IsSuspect {
		o.Printf("  If visitors do not trust it, end the redirect: registry route set NAME SERVICE --https no-redirect")
	}
	if end := c.Validity().End; end.Before(c.Leaf().NotAfter) {
		o.Printf("Warning:  an intermediate certificate expires at %s, before the site's own; upload a newer chain by then", moment(end))
	}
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
		previous := v.site(s.Name).Wanted
		if idOf(previous.Certificate) == c.ID() && previous.IsHeldBack == s.Wanted.IsHeldBack {
			p.Unchanged = append(p.Unchanged, s.Name)
			p.remarks.add(s.Name, "has "+describe(s)+" (unchanged)")
		} else {
			p.remarks.add(s.Name, "gets "+describe(s)+"; "+redirectionOf(s.Wanted))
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
