package nginxcerts

import (
	"slices"
	"strings"

	"rollcall/lbsync/internal/nginxconf"
)

const (
	// windowLine lets a visitor upload 1 MiB in each round trip, in place of 64 KiB. It costs that much memory for each upload. If nginx
	// buffers a request, it does not limit the window.
	windowLine = "http2_body_preread_size 1m;"

	// restoreLine returns the header to the response that begins a WebSocket. A request by HTTP/2 never has an Upgrade header. The line has
	// no variable of lbsync's, so it survives a rollback.
	restoreLine = "add_header Upgrade $http_upgrade always; # WebSockets need this line exactly where Upgrade is hidden."
)

// upgradingModules are those that pass WebSockets.
var upgradingModules = []string{"proxy", "uwsgi"}

// adviseHTTP2 keeps HTTP/2 from slowing or breaking what a server block does by HTTP/1.1.
func (a *advisor) adviseHTTP2(server *nginxconf.Directive) {
	inForce := append(a.http.Inside(), server.All()...)
	var lines []string
	if slices.ContainsFunc(inForce, streamsUploads) && !slices.ContainsFunc(inForce, setsWindow) {
		lines = append(lines, windowLine)
	}
	var repeated []headerLine
	if !slices.ContainsFunc(inForce, decidesUpgrade) {
		repeated = upgradeLines(server)
	}
	for _, l := range repeated {
		lines = append(lines, a.inheritedLines(server, l.directive)...)
		lines = append(lines, l.text)
	}
	if len(lines) > 0 {
		a.add("For HTTP/2, anywhere in the server block", server, lines...)
	}
	a.adviseInnerBlocks(server, repeated)
}

func streamsUploads(d *nginxconf.Directive) bool {
	return len(d.Words) == 2 && strings.HasSuffix(d.Name(), "_request_buffering") && d.Words[1] == "off"
}

func setsWindow(d *nginxconf.Directive) bool {
	return len(d.Words) == 2 && d.Name() == "http2_body_preread_size"
}

// decidesUpgrade reports whether a line of the operator's says what becomes of the Upgrade header. Further lines could double that header,
// which browsers refuse.
func decidesUpgrade(d *nginxconf.Directive) bool {
	if len(d.Words) < 2 {
		return false
	}
	name := d.Name()
	isForResponses := name == "add_header" || strings.HasSuffix(name, "_hide_header") || strings.HasSuffix(name, "_pass_header")
	return isForResponses && strings.EqualFold(d.Words[1], "Upgrade") || name == "add_header_inherit"
}

// A headerLine is one whose directive a block inherits only if it has none of its own.
type headerLine struct{ directive, text string }

// upgradeLines hide the hosts' Upgrade header, with which Apache offers HTTP/2. nginx would pass it on, although HTTP/2 forbids it, and
// Safari and curl would refuse the response.
func upgradeLines(server *nginxconf.Directive) (lines []headerLine) {
	for _, module := range upgradingModules {
		passes := func(d *nginxconf.Directive) bool { return len(d.Find(module+"_pass")) > 0 }
		if slices.ContainsFunc(server.All(), passes) {
			lines = append(lines, headerLine{module + "_hide_header", module + "_hide_header Upgrade;"})
		}
	}
	if lines == nil {
		return nil
	}
	return append(lines, headerLine{"add_header", restoreLine})
}

// inheritedLines returns copies of the lines that a server block loses with its first such directive. The http block is no place for
// lbsync's lines, because they would reach the WebSockets of other server blocks.
func (a *advisor) inheritedLines(server *nginxconf.Directive, directive string) (lines []string) {
	if len(server.Find(directive)) > 0 {
		return nil
	}
	for _, d := range a.http.Find(directive) {
		lines = append(lines, d.Line())
	}
	return lines
}

// adviseInnerBlocks repeats lines in the blocks that do not inherit them.
func (a *advisor) adviseInnerBlocks(outer *nginxconf.Directive, repeated []headerLine) {
	for _, block := range slices.Concat(outer.Find("location"), outer.Find("if")) {
		var lines []string
		for _, l := range repeated {
			if len(block.Find(l.directive)) > 0 && reachesHosts(outer, block) {
				lines = append(lines, l.text)
			}
		}
		if len(lines) > 0 {
			a.add(`For HTTP/2, anywhere in the "`+block.Name()+`" block`, block, lines...)
		}
		a.adviseInnerBlocks(block, repeated)
	}
}

// reachesHosts reports whether hosts answer some of a block's requests. An "if" inherits the destination of its location.
func reachesHosts(outer, block *nginxconf.Directive) bool {
	if slices.ContainsFunc(block.Inside(), isExit) {
		return false
	}
	return upgradeLines(block) != nil || block.Name() == "if" && upgradeLines(outer) != nil
}
