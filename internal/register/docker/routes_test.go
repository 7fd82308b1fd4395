package docker

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"rollcall/internal/register/agent"
	"rollcall/lbsync/lbtest"
)

// An invalid name costs neither the container's entry nor its other routes.
func TestRouteLabel(t *testing.T) {
	t.Parallel()
	var c container
	if err := json.Unmarshal([]byte(listed), &c); err != nil {
		t.Fatal(err)
	}
	c.health, c.Labels["rollcall.route"] = healthy, "Shop.test, a.test:80,shop.test/api/"
	log, logger := lbtest.NewLog(t)
	v := inventory{base: newTemplate(agent.Defaults()), log: logger, running: map[string]instance{}}
	v.base.Routes = []string{"own.test"}
	v.update(t.Context(), []container{c})
	v.update(t.Context(), []container{c})
	if found := v.report().Services; len(found) != 1 || fmt.Sprint(found[0].Routes) != "[shop.test shop.test/api]" {
		t.Errorf("services: %+v", found)
	}
	if got := fmt.Sprint(v.fault()); !strings.Contains(got, "must not have a port") || len(log.Lines("invalid route ignored")) != 1 {
		t.Errorf("fault: %s", got)
	}
}
