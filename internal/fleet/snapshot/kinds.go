package snapshot

import (
	"maps"
	"path"
	"slices"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
)

// A dirKind says how certain it is that a directory holds hosts, and not settings.
type dirKind int

const (
	// serviceDir is followed by a load balancer, is in /services, or has an IP address with a TTL.
	serviceDir dirKind = iota
	// staticDir has IP addresses without a TTL, and hardly anything else. It is a service too.
	staticDir
	// mixedDir has such an address beside other values, as a database's settings do. It is no service.
	mixedDir
)

// hostsPerTypo is how many IP addresses a [staticDir] has at least for each other value.
const hostsPerTypo = 10

// classify returns the directories that load balancers follow, and outside of those the topmost ones in which some value is an IP address.
// A DNS name cannot be told from a setting. A [mixedDir] may have services below it.
func classify(followed, followedBefore []string, files []File) map[string]dirKind {
	kinds := kindsByContent(followedBefore, files)
	isFollowed := map[string]bool{}
	for _, prefix := range followed {
		kinds[prefix] = serviceDir
		isFollowed[prefix] = true
	}
	topmost := maps.Clone(kinds)
	for dir, own := range kinds {
		includes := func(above string) bool {
			kind, isFound := kinds[above]
			return isFound && (kind != mixedDir || own == mixedDir)
		}
		if !isFollowed[dir] && slices.ContainsFunc(Above(dir), includes) {
			delete(topmost, dir)
		}
	}
	return topmost
}

// kindsByContent returns each directory in which some value is an IP address.
func kindsByContent(followedBefore []string, files []File) map[string]dirKind {
	kinds := map[string]dirKind{}
	addresses := map[string]int{}
	others := map[string]int{} // also those in subdirectories
	for _, f := range files {
		dir := path.Dir(f.Key)
		kind, isFound := kinds[dir]
		switch {
		case dir == "/" || isFound && kind == serviceDir:
		case !isIPAddress(f.Value):
			for ; dir != "/"; dir = path.Dir(dir) {
				others[dir]++
			}
		case f.Left > 0 || f.TTL > 0 || IsAtOrBelow(dir, dirs.Services) || !isFound && isInAny(dir, followedBefore):
			kinds[dir] = serviceDir
		default:
			kinds[dir] = staticDir
			addresses[dir]++
		}
	}
	for dir, n := range addresses {
		if kinds[dir] == staticDir && n < hostsPerTypo*others[dir] {
			kinds[dir] = mixedDir
		}
	}
	return kinds
}

func isIPAddress(value string) bool {
	server, err := hoststate.Parse(value)
	return err == nil && server.Host == ""
}

// setMixedAside takes the directories that are no services out of the services.
func (s *Snapshot) setMixedAside() {
	var services []*Service
	for _, one := range s.Services {
		if s.kinds[one.Prefix] == mixedDir {
			s.mixed = append(s.mixed, one)
		} else {
			services = append(services, one)
		}
	}
	s.Services = services
}

// wasHost reports whether a past value of a key was a host. A DNS name may be a setting, so it counts only in a [serviceDir].
func (s *Snapshot) wasHost(all services, key, value string) bool {
	isInService := IsAtOrBelow(key, dirs.Services)
	all.above(key, func(one *Service, _ string) { isInService = isInService || s.kinds[one.Prefix] == serviceDir })
	return isInService || isIPAddress(value)
}
