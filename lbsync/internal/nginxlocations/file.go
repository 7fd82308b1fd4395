package nginxlocations

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/internal/nginxconf"
)

// Header begins the file.
const Header = "# lbsync writes this file. Include it in a server block that has no \"location /\".\n"

const (
	// unavailable is the location for a service without hosts.
	unavailable = "@rollcall_503"
	// inherited stands for the timeout of the server block.
	inherited = "default"

	// retryTime is how long after its first attempt a request may go to another host. It ends the retries before a response times out, because
	// nginx would repeat a slow request at every host. minRetryTime still outlasts a failed connection.
	retryTime    = 10 * time.Second
	minRetryTime = 3 * time.Second
	maxTries     = 4
)

// A location is a combination of settings.
type location struct {
	isGRPC  bool
	timeout time.Duration // zero for that of the server block
	retryOn string
	// closes ends the client's connection with the response. The client of an event stream that outlasts a reload would otherwise reconnect
	// to the old worker, and so to the previous hosts.
	closes bool
}

const closeSuffix = "_close"

var nameForm = regexp.MustCompile(`@rollcall_(proxy|grpc)_(default|[0-9]+(?:ms|[smh]))_(connect|unavailable|none)(_close)?\b`)

func (l location) module() string {
	if l.isGRPC {
		return "grpc"
	}
	return "proxy"
}

func (l location) name() string {
	timeout := inherited
	if l.timeout > 0 {
		timeout = setting.FormatTimeout(l.timeout)
	}
	name := "@rollcall_" + l.module() + "_" + timeout + "_" + l.retryOn
	if l.closes {
		name += closeSuffix
	}
	return name
}

func parseLocation(name string) location {
	parts := nameForm.FindStringSubmatch(name)
	return location{isGRPC: parts[1] == "grpc", timeout: nginxconf.Timeout(parts[2]), retryOn: parts[3], closes: parts[4] != ""}
}

func (l location) lines() []string {
	module := l.module()
	lines := []string{
		module + "_next_upstream " + NextUpstream(l.retryOn) + ";",
		fmt.Sprintf("%s_next_upstream_tries %d;", module, maxTries),
		module + "_next_upstream_timeout " + setting.FormatTimeout(max(minRetryTime, min(retryTime, cmp.Or(l.timeout, retryTime)))) + ";",
	}
	if l.timeout > 0 {
		lines = append(lines, module+"_read_timeout "+setting.FormatTimeout(l.timeout)+";")
	}
	if l.closes {
		lines = append(lines, "keepalive_timeout 0;")
	}
	if !l.isGRPC {
		return append(lines, "proxy_pass http://$rollcall_route;")
	}
	if l.timeout > nginxTimeout { // The client's side of a stream is the request's body.
		lines = append(lines, "client_body_timeout "+setting.FormatTimeout(l.timeout)+";")
	}
	return append(lines, "grpc_pass grpc://$rollcall_route;")
}

// NextUpstream returns the arguments of an HTTP location's proxy_next_upstream for a value of [setting.RetryOn]; empty for no value.
func NextUpstream(retryOn string) string {
	switch retryOn {
	case setting.None:
		return "off"
	case setting.Connect:
		return "error timeout"
	case setting.Unavailable:
		return "error timeout http_503"
	}
	return ""
}

// forgeable are the headers in which a visitor could claim another address.
var forgeable = []string{
	"Forwarded", "Forwarded-For", "X-Forwarded", "X-Original-Forwarded-For", "X-Real-IP", "Client-IP", "X-Client-IP", "X-Cluster-Client-IP",
	"True-Client-IP", "CF-Connecting-IP", "Fastly-Client-IP",
}

// The port comes from the Host header, but the name is the one that has selected the route. Apache offers HTTP/2 with an Upgrade header,
// which HTTP/2 forbids, so only a WebSocket's response gets one.
const fileFormat = Header + `
# Hosts learn the visitor's address from X-Forwarded-For, never from the visitor.
%s
proxy_http_version 1.1;
proxy_set_header Connection $rollcall_connection;
proxy_set_header Upgrade $rollcall_upgrade;
proxy_hide_header Upgrade;
add_header Upgrade $rollcall_upgrade always;

location / {
    try_files /dev/null $rollcall_location;
}
location ` + unavailable + ` {
    return 503;
}
%s`

// File returns the text with all locations that some files name: the previous one, and that of the upstreams.
func File(users ...[]byte) string {
	var names []string
	for _, text := range users {
		for _, name := range nameForm.FindAll(text, -1) {
			names = append(names, string(name))
		}
	}
	slices.Sort(names)
	var blocks strings.Builder
	for _, name := range slices.Compact(names) {
		fmt.Fprintf(&blocks, "location %s {\n    %s\n}\n", name, strings.Join(parseLocation(name).lines(), "\n    "))
	}
	return fmt.Sprintf(fileFormat, headerLines("proxy")+headerLines("grpc"), &blocks)
}

func headerLines(module string) string {
	headers := []string{"Host $host$rollcall_port", "X-Forwarded-For $remote_addr", "X-Forwarded-Proto $rollcall_proto"}
	for _, name := range forgeable {
		headers = append(headers, name+` ""`)
	}
	var lines strings.Builder
	for _, header := range headers {
		fmt.Fprintf(&lines, "%s_set_header %s;\n", module, header)
	}
	return lines.String()
}
