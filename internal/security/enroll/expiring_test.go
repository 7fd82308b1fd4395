package enroll

import (
	"testing"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
)

func TestExpiring(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	token := func(role pki.Role, age, left time.Duration, description string, services ...string) inventory.Token {
		return inventory.Token{
			Role: role, Reusable: true, Created: now.Add(-age), Expires: now.Add(left), Description: description,
			Services: services,
		}
	}
	old := token(pki.Host, 360*day, 5*day, "", "web")
	for name, c := range map[string]struct {
		tokens []inventory.Token
		want   int
	}{
		"soon":                        {[]inventory.Token{old}, 1},
		"in a month":                  {[]inventory.Token{token(pki.Host, 335*day, 30*day, "")}, 0},
		"yesterday":                   {[]inventory.Token{token(pki.Reader, 91*day, -day, "")}, 1},
		"long ago":                    {[]inventory.Token{token(pki.Host, 400*day, -35*day, "")}, 0},
		"of init":                     {[]inventory.Token{token(pki.Host, day, time.Minute, inventory.InitDescription)}, 0},
		"of a deployer":               {[]inventory.Token{token(pki.Deployer, 80*day, 10*day, "ci")}, 1},
		"for one job":                 {[]inventory.Token{token(pki.Admin, time.Hour, time.Minute, "")}, 0},
		"replaced":                    {[]inventory.Token{old, token(pki.Host, day, 364*day, "", "web")}, 0},
		"beside another service's":    {[]inventory.Token{old, token(pki.Host, day, 364*day, "", "api")}, 1},
		"beside another template's":   {[]inventory.Token{old, token(pki.Host, 300*day, 65*day, "", "web")}, 1},
		"beside one for a single day": {[]inventory.Token{old, token(pki.Host, 0, day, "", "web")}, 1},
	} {
		if got := inventory.Expiring(c.tokens, now); len(got) != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
