package lbtest

import "strings"

// NoSystemCAs is a line for HAProxy's global section. Without it, each start, reload and check spends most of its time on reading the
// system's CAs for HAProxy's own HTTP client.
const NoSystemCAs = "httpclient.ssl.verify none"

// HAProxy is the usual beginning of an operator's configuration, in mode http.
type HAProxy struct {
	// Socket is the path of the runtime socket; empty for none.
	Socket string
	// Global and Defaults are more lines for these sections. They override the usual ones.
	Global, Defaults []string
	// Bind is the address of the frontend www; empty for no frontend. Backend is its default backend, if any.
	Bind, Backend string
}

// Text returns the configuration. Lines that are appended belong to the frontend or, without one, to the defaults.
func (h HAProxy) Text() string {
	global := []string{"global", NoSystemCAs}
	if h.Socket != "" {
		global = append(global, "stats socket "+h.Socket+" mode 600 level admin")
	}
	defaults := []string{"defaults", "mode http", "timeout connect 1s", "timeout client 30s", "timeout server 30s"}
	text := section(append(global, h.Global...)...) + section(append(defaults, h.Defaults...)...)
	if h.Bind != "" {
		text += section("frontend www", "bind "+h.Bind)
	}
	if h.Backend != "" {
		text += "    default_backend " + h.Backend + "\n"
	}
	return text
}

func section(lines ...string) string { return strings.Join(lines, "\n    ") + "\n" }

// HAProxyConf returns a configuration of the operator's, which answers 503 on 127.0.0.1:port.
func HAProxyConf(port string) string {
	return HAProxy{Bind: "127.0.0.1:" + port}.Text() + "    http-request return status 503\n"
}
