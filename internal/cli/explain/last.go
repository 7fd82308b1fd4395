package explain

import (
	"context"
	"path"
	"strings"
	"time"

	"rollcall/internal/fleet/hoststate"
	"rollcall/lbsync/applied"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
	"rollcall/registry/client"
)

// Last returns the hosts at a key, or below it, that get requests, if the balancers have no others for the service. It returns none if no
// balancer reports below root about a directory of the key.
func Last(ctx context.Context, c *client.Client, root, key string) (service string, hosts []string, err error) {
	for service = key; service != "/"; service = path.Dir(service) {
		reports, err := applied.Reports(ctx, c, root, service, time.Time{})
		if err != nil {
			return "", nil, err
		}
		if len(reports) == 0 {
			continue
		}
		all, err := Pool(ctx, c, root, service, time.Time{})
		if err != nil {
			return "", nil, err
		}
		for _, h := range all {
			at := path.Join(service, h.Key)
			switch inside := strings.HasPrefix(at+"/", key+"/"); {
			case h.State != string(pool.Up) && h.State != fleet.StateHeld:
			case !inside && h.Word() == string(hoststate.Unhealthy):
			case !inside:
				return service, nil, nil
			default:
				hosts = append(hosts, at)
			}
		}
		return service, hosts, nil
	}
	return "", nil, nil
}

// Held returns the hosts at a key, or below it, that balancers hold, as far as the registry tells. service is as [Last] returns it.
func Held(ctx context.Context, c *client.Client, root, service, key string) (held []string) {
	if service == "" {
		return nil
	}
	hosts, _ := Pool(ctx, c, root, service, time.Time{})
	for _, h := range hosts {
		if at := path.Join(service, h.Key); h.State == fleet.StateHeld && strings.HasPrefix(at+"/", key+"/") {
			held = append(held, at)
		}
	}
	return held
}
