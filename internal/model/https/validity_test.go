package https_test

import (
	"crypto/x509"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
)

func onDay(n int) time.Time { return today.AddDate(0, 0, n) }

func TestEndOfAChain(t *testing.T) {
	type pairs = []httpstest.Pair
	var (
		root        = httpstest.NewCA("root")
		oldRoot     = httpstest.NewCA("old root")
		upper       = httpstest.NewCA("upper")
		issuer      = httpstest.NewCA("issuer")
		leaf        = issuer.Issue(today, onDay(90), string(shop))
		lasting     = root.Certify(issuer, onDay(900))
		early       = root.Certify(issuer, onDay(10))
		crossSigned = oldRoot.Certify(root, onDay(20))
		threeLevels = pairs{upper.Certify(issuer, onDay(900)), root.Certify(upper, onDay(30))}
	)
	for name, c := range map[string]struct {
		chain, roots pairs
		want         int
	}{
		"a lasting intermediate":        {pairs{lasting}, pairs{root}, 90},
		"an early intermediate":         {pairs{early}, pairs{root}, 10},
		"of an unknown CA":              {pairs{early}, nil, 10},
		"that ended before the leaf":    {pairs{root.Certify(issuer, onDay(-5))}, pairs{root}, -5},
		"beside its renewal":            {pairs{early, lasting}, pairs{root}, 90},
		"beside it, of an unknown CA":   {pairs{early, lasting}, nil, 90},
		"beside a namesake":             {pairs{early, root.Certify(httpstest.NewCA("issuer"), onDay(900))}, nil, 10},
		"that is itself trusted":        {pairs{early}, pairs{issuer}, 90},
		"an early upper intermediate":   {threeLevels, pairs{root}, 30},
		"that may be a root":            {threeLevels, nil, 90},
		"a cross-signed root":           {pairs{lasting, crossSigned}, pairs{root, oldRoot}, 90},
		"without any roots":             {pairs{lasting, crossSigned, oldRoot}, nil, 90},
		"with only the expiring root":   {pairs{lasting, crossSigned}, pairs{oldRoot.Certify(oldRoot, onDay(20))}, 90},
		"an early copy of the root":     {pairs{lasting, root.Certify(root, onDay(5))}, pairs{root}, 90},
		"an early root as issuer":       {pairs{issuer.Certify(issuer, onDay(5))}, nil, 90},
		"an unrelated certificate":      {pairs{root.Certify(upper, onDay(5)), lasting}, pairs{root}, 90},
		"only an unrelated certificate": {pairs{root.Certify(upper, onDay(5))}, nil, 90},
	} {
		chain := []*x509.Certificate{leaf.Cert}
		for _, pair := range c.chain {
			chain = append(chain, pair.Cert)
		}
		roots := x509.NewCertPool()
		for _, pair := range c.roots {
			roots.AddCert(pair.Cert)
		}
		got := https.ValidityOf(chain, roots)
		if !got.End.Equal(onDay(c.want)) || got.OverdueAt().After(got.End) {
			t.Errorf("%s: it is overdue at %v and ends at %v, want the end on day %d", name, got.OverdueAt(), got.End, c.want)
		}
	}
}
