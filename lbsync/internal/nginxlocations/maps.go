// Package nginxlocations gives each service of an nginx its own timeouts, protocol and retries.
//
// nginx takes these from a location, and none of them can be a variable. So the operator's server block includes a file with a named
// location for each combination in use, and a map in the file of the upstreams selects one. A location's name says all that it contains,
// and the file only gains locations. It therefore fits every file of upstreams that lbsync may put back.
package nginxlocations

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
)

const (
	// WebSocketTimeout is how long a WebSocket may be idle by default.
	WebSocketTimeout = time.Hour
	// nginxTimeout is nginx's default for a response.
	nginxTimeout = time.Minute
)

// An Upstream describes one service's upstream block.
type Upstream struct {
	// Key is its name as a key of a map.
	Key string
	// IsEmpty is true if none of its servers takes requests.
	IsEmpty bool
	// KeepsConnections is true if it uses a connection for several requests.
	KeepsConnections bool
	config.Balancing
}

// A Connection header of "" keeps the connection to the host. An upgrade to h2c would carry later requests past the operator's rules.
const mapsFormat = `
# Locations: $rollcall_location is the one with the settings of the request's service.
map $http_upgrade $rollcall_upgrade { default $http_upgrade; ~*h2c ""; }
map $rollcall_route $rollcall_close { default close;%s }
map $rollcall_upgrade $rollcall_connection { default upgrade; "" $rollcall_close; }
map $http_host $rollcall_port { default ""; "~(?<rollcall_digits>:[0-9]+)$" $rollcall_digits; }
map $http_x_forwarded_proto $rollcall_proto { default $scheme; https https; }
map "$rollcall_connection $http_accept $content_type" $rollcall_kind {
    default plain;
    "~^upgrade " websocket;
    ~*text/event-stream|application/grpc stream;
}
%smap $rollcall_route $rollcall_location {
    default %s;
    503 %s;
%s}
`

// Maps returns the blocks that define $rollcall_location. They belong in the file of the upstreams.
func Maps(upstreams []Upstream) string {
	var keeping, blocks, entries strings.Builder
	variables := map[string]string{}
	variableFor := func(b config.Balancing) string {
		body := byKind(b)
		if variables[body] == "" {
			variables[body] = "$rollcall_location_" + strconv.Itoa(len(variables)+1)
			fmt.Fprintf(&blocks, "map $rollcall_kind %s { %s }\n", variables[body], body)
		}
		return variables[body]
	}
	usual := variableFor(config.Balancing{})
	for _, u := range upstreams {
		if u.KeepsConnections {
			fmt.Fprintf(&keeping, ` %s "";`, u.Key)
		}
		value := unavailable
		if !u.IsEmpty {
			value = variableFor(u.Balancing)
		}
		if value != usual {
			fmt.Fprintf(&entries, "    %s %s;\n", u.Key, value)
		}
	}
	return fmt.Sprintf(mapsFormat, &keeping, &blocks, usual, unavailable, &entries)
}

// byKind returns the entries that select a service's location by the kind of request.
func byKind(b config.Balancing) string {
	plain := location{isGRPC: b.Protocol == setting.H2C, timeout: responseTimeout(b), retryOn: cmp.Or(b.RetryOn, setting.Connect)}
	stream := plain
	stream.timeout = cmp.Or(time.Duration(b.IdleTimeout), plain.timeout)
	stream.closes = true
	websocket := plain
	websocket.timeout = cmp.Or(time.Duration(b.IdleTimeout), WebSocketTimeout)
	return fmt.Sprintf("default %s; stream %s; websocket %s;", plain.name(), stream.name(), websocket.name())
}

// responseTimeout returns that of a service's plain requests, or zero for the server block's. A longer idle timeout applies if there is no
// other, because not every client says that it expects a stream.
func responseTimeout(b config.Balancing) time.Duration {
	if b.ResponseTimeout == 0 && time.Duration(b.IdleTimeout) > nginxTimeout {
		return time.Duration(b.IdleTimeout)
	}
	return time.Duration(b.ResponseTimeout)
}
