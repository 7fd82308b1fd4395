package issuer

import (
	"path"
	"time"

	"rollcall/internal/model/https"
	"rollcall/registry"
)

const (
	// keepOrders outlasts any Retry-After, so that a name that comes back still has its history.
	keepOrders  = 8 * day
	keepExpired = 30 * day
)

// confirm says which names the load balancers may redirect.
func (i *issuer) confirm(v *view) {
	unconfirmed := map[https.Name]time.Time{}
	for _, site := range v.sites {
		isValid := site.Certificate != nil && site.Certificate.Validity().Contains(v.now)
		if v.Confirmed[site.Name] || !site.IsExpected || !isValid || site.IsHeldBack {
			continue
		}
		since, isKnown := i.unconfirmed[site.Name]
		if !isKnown {
			since = time.Now()
		}
		unconfirmed[site.Name] = since
		age := time.Since(since)
		switch {
		case site.Certificate.IsFromScript() || v.isServedByAll(site, age):
			i.write(v, site.Name.Key(https.ConfirmedDir), https.Yes)
		case age < scriptSyncTime:
			i.wakeIn(scriptSyncTime - age)
		}
	}
	i.unconfirmed = unconfirmed
	i.withdraw(v)
}

// withdraw ends the confirmation of names that have lost their certificate. Expiry does not end an expected name's, because its visitors
// would then send their passwords in plain text.
func (i *issuer) withdraw(v *view) {
	for name, isConfirmed := range v.Confirmed {
		site, _ := v.sites.Find(name)
		isLost := site.Certificate == nil || !site.IsExpected && site.Certificate.Validity().HasEnded(v.now)
		if isConfirmed && isLost && !v.isCutOff() && !v.isServedByAny(name) {
			i.write(v, name.Key(https.ConfirmedDir), https.No)
		}
	}
}

// cleanUp deletes the keys of names that are gone. It waits for missing nodes, because a deletion would win against their newer values.
func (i *issuer) cleanUp(v *view) {
	if len(v.missing) > 0 {
		return
	}
	for key, f := range v.files {
		if v.now.Sub(f.Since) > keepOrders && v.isLeftOver(path.Dir(key), https.Name(path.Base(key))) {
			_, _ = i.Store.Delete(registry.Key(key), registry.DeleteOptions{PrevIndex: f.Index}) // The next pass tries again.
		}
	}
}

func (v *view) isLeftOver(dir string, name https.Name) bool {
	site, _ := v.sites.Find(name)
	if site.IsManaged {
		return false
	}
	switch dir {
	case https.RequestsDir:
		return true
	case https.OrdersDir:
		return v.Requests[name].ID == "" // The request would be answered again.
	case https.IssuedDir:
		c := v.Issued[name].Certificate
		return c != nil && c.IsForRoute && len(site.Routes) == 0 && v.now.Sub(c.Validity().End) > keepExpired
	}
	return false
}
