package lbsync

import (
	"regexp"
	"slices"

	"rollcall/lbsync/configfile"
)

// serverAddress matches an address in the line of a server, for both load balancers and in most templates.
var serverAddress = regexp.MustCompile(`(?m)^\s*server\s+(?:\S+\s+)?((?:[\d.]+|\[[\da-f:.]+\]):\d+)`)

// isAheadOf reports whether the file in place has a server that the saved state lacks, because that was lost or is outdated.
func (f *targetFile) isAheadOf(saved map[string]configfile.SavedPool) bool {
	known := map[string]bool{"127.0.0.1:1": true} // It fills an empty upstream.
	for _, p := range saved {
		for _, h := range p.Hosts {
			known[h.Server.Addr.String()] = true
		}
	}
	isUnknown := func(match [][]byte) bool { return !known[string(match[1])] }
	servers := serverAddress.FindAllSubmatch(f.Text(), -1)
	if !slices.ContainsFunc(servers, isUnknown) {
		return false
	}
	earlier := f.LastGood()
	if f.Has(earlier) { // No other file was saved.
		earlier = f.renderSaved(saved)
	}
	for _, match := range serverAddress.FindAllSubmatch(earlier, -1) { // The operator's own servers.
		known[string(match[1])] = true
	}
	return slices.ContainsFunc(servers, isUnknown)
}
