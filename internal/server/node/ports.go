package node

import (
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"net/url"
	"strconv"

	"rollcall/internal/base/ownaddr"
)

func debugHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}

// reachable returns an address that clients can dial for one that a port is bound to. For a wildcard it is this machine's own, and the
// loopback if it has none.
func reachable(addr *net.TCPAddr) string {
	host := addr.IP
	if host.IsUnspecified() {
		host = net.IPv4(127, 0, 0, 1)
		if own, err := ownaddr.IP(); err == nil {
			host = own
		}
	}
	return net.JoinHostPort(host.String(), strconv.Itoa(addr.Port))
}

// warnOfPlainURLs warns of URLs with http:// for a port with TLS.
func warnOfPlainURLs(urls []string, log *slog.Logger) {
	for _, text := range urls {
		if u, err := url.Parse(text); err == nil && u.Scheme == "http" {
			log.Warn("the advertised URL uses plain HTTP, but this node serves TLS", "advertise", text)
		}
	}
}
