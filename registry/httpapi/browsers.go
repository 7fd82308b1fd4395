package httpapi

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// A web page can have its visitor's browser send requests to any server that the visitor can reach, with the visitor's
// client certificate. Three things keep strange pages from using a registry that way: without [Origins] their writes are
// refused and the browser does not show them any answer, and [LocalNames] refuses a page whose own name leads here.

// Origins are the web pages that may use the API. A nil Origins permits none but those of the server itself.
type Origins struct {
	all     bool
	list    []string
	foreign *http.CrossOriginProtection
}

// AllOrigins in the list for [NewOrigins] permits every web page, as etcd does by default.
const AllOrigins = "*"

// NewOrigins permits pages by their origins, such as https://ui.example:8443. The error names the one that is not an origin.
func NewOrigins(list []string) (*Origins, error) {
	o := &Origins{list: list, foreign: http.NewCrossOriginProtection()}
	for _, origin := range list {
		if origin == AllOrigins {
			o.all = true
			continue
		}
		if err := o.foreign.AddTrustedOrigin(origin); err != nil || strings.Contains(origin, "*") {
			return nil, fmt.Errorf("origin %q: must be like https://ui.example or https://ui.example:8443, or %s for all", origin, AllOrigins)
		}
	}
	return o, nil
}

// Headers by which a browser lets a page read answers and send requests, with etcd's values. All requests share them.
var (
	corsHeaders = []string{"accept, content-type, authorization"}
	corsMethods = []string{"POST, GET, OPTIONS, PUT, DELETE"}
	corsAll     = []string{AllOrigins}
	corsVary    = []string{"Origin"}
)

// protect refuses writes of pages that are not permitted, and tells the browser of those that are.
func (o *Origins) protect(next http.Handler) http.Handler {
	if o == nil {
		o = &Origins{foreign: http.NewCrossOriginProtection()}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !o.all && o.foreign.Check(r) != nil {
			http.Error(w, "Cross-origin write denied. To allow it, start the node with --cors and the page's origin.", http.StatusForbidden)
			return
		}
		o.permit(w.Header(), r)
		next.ServeHTTP(w, r)
	})
}

// permit sets the headers for a permitted page.
func (o *Origins) permit(h http.Header, r *http.Request) {
	switch {
	case o.all:
		h["Access-Control-Allow-Origin"] = corsAll
	case len(o.list) == 0:
		return
	default:
		h["Vary"] = corsVary
		origin := r.Header.Get("Origin")
		if !slices.Contains(o.list, origin) {
			return
		}
		h["Access-Control-Allow-Origin"] = []string{origin}
	}
	h["Access-Control-Allow-Headers"] = corsHeaders
	h["Access-Control-Allow-Methods"] = corsMethods
}

// LocalNames refuses requests of browsers that call the server by a name that a stranger can have made: one with a dot that is
// neither below localhost nor among names. It is for servers that listen on loopback alone. A page of evil.example whose name leads to
// 127.0.0.1 is the server's own page for the browser (DNS rebinding), and only the Host header tells it from one.
func LocalNames(names []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if host := hostName(r.Host); !isLocalName(host) && !slices.Contains(names, host) && !isProgram(r) {
			http.Error(w, fmt.Sprintf("Host name %q is not allowed: this server listens on loopback only. Use localhost, "+
				"or start it with --advertise and a URL with that name.", host),
				http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// isProgram tells whether a request is surely not of a web page, but of a program such as curl, perhaps through a proxy that passes on
// the Host. Browsers accept more than gzip, unless they ask for a range, and do not let a page change the header.
func isProgram(r *http.Request) bool {
	accepts := r.Header.Get("Accept-Encoding")
	return r.Header["Range"] == nil && (accepts == "" || accepts == "gzip" || accepts == "identity")
}

// hostName returns a Host header in lower case, without its port and without a dot at its end.
func hostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

func isLocalName(host string) bool {
	if !strings.Contains(host, ".") || strings.HasSuffix(host, ".localhost") {
		return true
	}
	_, err := netip.ParseAddr(host)
	return err == nil
}
