package e2e

import (
	"fmt"
	"net/http"
	"strconv"
)

const (
	// routedName is the one that all visitors ask for.
	routedName = "shop.example.com"
	// defaultService gets the requests without a route. nextService has no settings of its own: it is one of /services/*.
	defaultService, nextService = "web", "web-next"
)

// A splitRoute is where the route of routedName leads. The zero value is no route.
type splitRoute struct {
	toDefault, toNext bool
	nextShare         int // if it leads to both
}

func split(nextShare int) splitRoute {
	return splitRoute{toDefault: true, toNext: true, nextShare: nextShare}
}

var splitRoutes = []splitRoute{{}, {toDefault: true}, {toNext: true}, split(0), split(10), split(50), split(90), split(100)}

// leadsTo reports whether a service may get requests.
func (r splitRoute) leadsTo(service string) bool {
	if service == nextService {
		return r.toNext
	}
	return r.toDefault || !r.toNext
}

// largerSide returns the service with more than half of a split, if there is one.
func (r splitRoute) largerSide() string {
	switch {
	case !r.toDefault, !r.toNext, r.nextShare == 50:
		return ""
	case r.nextShare > 50:
		return nextService
	}
	return defaultService
}

// command returns the one that sets it, whatever the hosts' health.
func (r splitRoute) command() []string {
	set := []string{"route", "set", "--force", routedName}
	switch {
	case r.toDefault && r.toNext:
		return append(set, fmt.Sprint(defaultService, "=", 100-r.nextShare), fmt.Sprint(nextService, "=", r.nextShare))
	case r.toDefault:
		return append(set, defaultService)
	case r.toNext:
		return append(set, nextService)
	}
	return []string{"route", "rm", routedName}
}

// staticSplit is how an operator splits clients without Rollcall. It reads the route from the request, in place of an edit and a reload.
// All HAProxys agree on a client's side, so it has the hash of the route rules.
const staticSplit = `http-request set-var(txn.client) src,crc32(1),mod(100)
acl splits req.hdr(default-share) -m found
use_backend web-next if { req.hdr(only-next) -m found }
use_backend web-next if splits { nbsrv(web) eq 0 }
use_backend web-next if splits { nbsrv(web-next) gt 0 } { req.hdr_val(default-share),sub(txn.client) le 0 }
`

func (r splitRoute) forStaticSide() http.Header {
	switch {
	case r.toDefault && r.toNext:
		return http.Header{"Default-Share": {strconv.Itoa(100 - r.nextShare)}}
	case r.toNext:
		return http.Header{"Only-Next": {"true"}}
	}
	return nil
}
