package nginx

import (
	"bytes"
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/reports"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxlocations"
	"rollcall/lbsync/internal/nginxroutes"
	"rollcall/lbsync/internal/ownrules"
)

// A loadedConfig is what matters of the configuration that a worker runs, to tell where it may send requests.
type loadedConfig struct {
	// upstreams has the servers that are not down of each block in lbsync's file; of several files if the worker may run any of them. The
	// zero address stands for a server with a name.
	upstreams [][]netip.AddrPort
	// exact is false if the worker may run yet another file.
	exact bool
	// foreign are the addresses in the other files of nginx.
	foreign map[netip.AddrPort]bool
	// redirects is true if a request may move to another upstream until its response begins.
	redirects bool
	// multiplexes is true if one client connection may stand for several requests to upstreams, at the same time or one after the other,
	// or if data from an upstream need not be a response.
	multiplexes bool
	// settleTime is not zero if lbsync's own locations pass each request on as it arrives. An old worker then closes its idle clients within
	// that time, and afterwards has a connection to an upstream for each request, whatever the protocols are.
	settleTime time.Duration
	// keepsClients is true if a client of an old worker may send another request after a response.
	keepsClients bool
	// binds is true if it may choose the source address for upstreams, and hasUDP if it may pass UDP to some.
	binds, hasUDP bool
	// files are those of lbsync that the worker may run.
	files [][]byte
	// targets are those of [nginxroutes.Targets].
	targets map[string]bool
	// rules are the operator's own.
	rules *reports.Rules
	// lacksOwn is true if it provably does not include lbsync's file.
	lacksOwn bool
	// users are the IDs that the workers run as.
	users []uint32
	// hasOtherNetwork is true if nginx runs in another network namespace, as in a container on lbsync's machine.
	hasOtherNetwork bool
}

var (
	redirectWords  = regexp.MustCompile(`(?:^|[\s;{}])(?:auth_request|error_page|internal|location\s+@\S*)[\s;{]`)
	protocolWords  = regexp.MustCompile(`(?:^|[\s;{}])(?:http2|keepalive_min_timeout|grpc_pass)[\s;{]`)
	multiplexWords = regexp.MustCompile(`(?:^|[\s;{}])(?:http3|quic|ssi|slice|mirror|post_action|` +
		`add_(?:before|after)_body|\w+_(?:cache|store|ignore_client_abort)|proxy_ssl|\w+_pass\s+["']?(?:https|suwsgi|\$)\S*|` +
		`\w+_by_lua\w*|js_\w+|perl\w*)[\s;{]`)
	bindWords = regexp.MustCompile(`_bind\s`)
	udpWords  = regexp.MustCompile(`listen\s[^;]*\budp\b`)
	// harmlessCaches end like proxy_cache, and have nothing to do with upstreams.
	harmlessCaches = regexp.MustCompile(`\b(?:ssl_session|ssl_ocsp|ssl_certificate|open_file|open_log_file)_cache\b`)
	// ownLocations get a request before it has an upstream, and never pass it on to another.
	ownLocations = regexp.MustCompile(`\blocation\s+@rollcall`)
	comment      = regexp.MustCompile(`#.*`)
)

// newLoadedConfig reads the files that lbsync has put in place, and all of nginx's configuration.
func newLoadedConfig(files [][]byte, exact bool, all *nginxconf.Config) *loadedConfig {
	c := &loadedConfig{
		files: files, exact: exact, foreign: map[netip.AddrPort]bool{},
		multiplexes: all.Unread, keepsClients: all.Unread, targets: nginxroutes.Targets(all), binds: all.Unread,
		rules: ownrules.OfNginx(all),
	}
	for _, file := range files {
		c.upstreams = append(c.upstreams, upstreamsOf(file)...)
	}
	var hasProtocols, hasOwnLocations bool
	for _, one := range all.Files {
		hasOwnLocations = hasOwnLocations || strings.HasPrefix(one.Text, nginxlocations.Header)
		whole := []byte(one.Text)
		if slices.ContainsFunc(files, func(file []byte) bool { return bytes.Equal(file, whole) }) {
			whole = serverLine.ReplaceAll(whole, nil) // There may be thousands.
		} else {
			for _, addr := range slices.Concat(upstreamsOf(whole)...) {
				c.foreign[addr] = true
			}
		}
		text := harmlessCaches.ReplaceAll(comment.ReplaceAll(whole, nil), nil)
		c.multiplexes = c.multiplexes || multiplexWords.Match(text)
		hasProtocols = hasProtocols || protocolWords.Match(text)
		c.keepsClients = c.keepsClients || bytes.Contains(text, []byte("keepalive_min_timeout"))
		c.binds = c.binds || bindWords.Match(text)
		c.hasUDP = c.hasUDP || udpWords.Match(text)
		c.redirects = c.redirects || redirectWords.Match(ownLocations.ReplaceAll(text, nil))
	}
	if hasOwnLocations && !c.multiplexes {
		c.settleTime = settleTimeOf(all)
	}
	c.multiplexes = c.multiplexes || hasProtocols
	return c
}

// settleTimeOf returns [loadedConfig].settleTime for a configuration with lbsync's locations.
func settleTimeOf(all *nginxconf.Config) time.Duration {
	const (
		closeTime            = time.Second
		defaultHeaderTimeout = time.Minute
	)
	// An old worker keeps a client that has not sent its first request yet, such as a browser's spare connection, for the header timeout.
	var kept, headerTimeout time.Duration
	for _, d := range all.Main.All() {
		switch {
		case len(d.Words) < 2:
		case d.Name() == "keepalive_min_timeout":
			kept = max(kept, nginxconf.Timeout(d.Words[1]))
		case d.Name() == "client_header_timeout":
			headerTimeout = max(headerTimeout, nginxconf.Timeout(d.Words[1]))
		case d.Name() == "proxy_request_buffering" && d.Words[1] == "on", d.Name() == "limit_req": // A request may wait without a host.
			return 0
		}
	}
	return max(kept, cmp.Or(headerTimeout, defaultHeaderTimeout)) + closeTime
}

var serverLine = regexp.MustCompile(`(?m)^    server [0-9\[][^;\n]*;`)

// upstreamsOf returns the addresses in each block of a text, without the servers that are down. A template may use them in other
// directives than server, too.
func upstreamsOf(text []byte) (all [][]netip.AddrPort) {
	for block := range strings.SplitSeq(string(comment.ReplaceAll(text, nil)), "}") {
		var addrs []netip.AddrPort
		for statement := range strings.FieldsFuncSeq(block, func(r rune) bool { return r == ';' || r == '{' }) {
			addrs = append(addrs, addressesOf(strings.FieldsFunc(statement, func(r rune) bool { return r <= ' ' || strings.ContainsRune(`"'/`, r) }))...)
		}
		if len(addrs) > 0 {
			all = append(all, addrs)
		}
	}
	return all
}

func addressesOf(words []string) (addrs []netip.AddrPort) {
	isServer := len(words) > 1 && words[0] == "server"
	if len(words) == 0 || words[0] == "listen" || isServer && slices.Contains(words, "down") {
		return nil
	}
	for _, word := range words {
		if addr, err := netip.ParseAddrPort(word); err == nil {
			addrs = append(addrs, addr)
		}
	}
	if isServer && addrs == nil {
		return []netip.AddrPort{{}}
	}
	return addrs
}

// servers returns all addresses to which the configuration may send requests.
func (c *loadedConfig) servers() map[netip.AddrPort]bool {
	return c.serversOf(func([]netip.AddrPort) bool { return true })
}

// alternatives returns the addresses at which requests to these ones may be retried.
func (c *loadedConfig) alternatives(tried map[netip.AddrPort]bool) map[netip.AddrPort]bool {
	return c.serversOf(func(upstream []netip.AddrPort) bool {
		return len(tried) > 0 && slices.ContainsFunc(upstream, func(addr netip.AddrPort) bool { return tried[addr] || !addr.IsValid() })
	})
}

func (c *loadedConfig) serversOf(match func(upstream []netip.AddrPort) bool) map[netip.AddrPort]bool {
	found := map[netip.AddrPort]bool{}
	for _, upstream := range c.upstreams {
		if match(upstream) {
			for _, addr := range upstream {
				found[addr] = true
			}
		}
	}
	delete(found, netip.AddrPort{})
	return found
}
