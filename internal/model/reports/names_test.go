package reports

import "testing"

func TestShortenText(t *testing.T) {
	machines := Machines{"vm6": {"/etc/haproxy/pools.cfg"}, "vm7": {"/etc/haproxy/pools.cfg", "/etc/nginx/pools.conf"}}
	for full, want := range map[string]string{
		"vm6 pools.cfg sends it requests":       "vm6 sends it requests",
		"weight lowered by vm6 pools.cfg: late": "weight lowered by vm6: late",
		"vm7 pools.cfg sends it requests":       "vm7 pools.cfg sends it requests",
		"vm6 pools.cfg.old stopped reporting":   "vm6 pools.cfg.old stopped reporting",
		"old-vm6 pools.cfg stopped reporting":   "old-vm6 pools.cfg stopped reporting",
	} {
		if got := machines.ShortenText(full); got != want {
			t.Errorf("%q became %q, want %q", full, got, want)
		}
	}
}
