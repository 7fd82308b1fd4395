package follow

import (
	"net/netip"
	"testing"
	"time"

	"rollcall/lbsync/config"
)

// A listingTarget is a target of which only the services matter.
type listingTarget struct {
	config.Target
	services []string
}

func (t *listingTarget) ServiceNames() *[]string { return &t.services }

// A placeholder has no saved pool, so all its hosts look new after a restart. Other services that route to them must not let them go.
func TestRoutePlaceholderClaimsNoAddress(t *testing.T) {
	t.Parallel()
	cfg := &config.Config{
		Services: map[string]config.Service{
			"web": {Prefix: "/services/web"}, "web-hosts": {Prefix: "/services/web"}, "api": {Prefix: "/services/api"}, "fed": {Prefix: "/services/fed"},
		},
		Targets: []config.Target{&listingTarget{services: []string{"web-hosts", "api"}}},
	}
	now, addr := time.Now(), netip.MustParseAddrPort("10.0.1.1:80")
	for name, want := range map[string]bool{"web": false, "web-hosts": true, "fed": true} {
		c, by := newClaims(), &Service{Name: name, conf: cfg.Services[name], isPlaceholder: isPlaceholder(name, cfg)}
		c.add(now, by, []netip.AddrPort{addr})
		if got := !c.against(now, &Service{Name: "api", conf: cfg.Services["api"]}, addr).IsZero(); got != want {
			t.Errorf("%s claims the address: %v", name, got)
		}
	}
}
