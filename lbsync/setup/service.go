package setup

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/model/pool"
)

// A service is what is proposed for one backend of the operator's. The template of lbsync.yaml reads the exported fields.
type service struct {
	// Name is that of the service. Old is the operator's backend or upstream.
	Name, Old string
	Prefix    string
	// Mode is empty for HTTP.
	Mode string
	// Verbatim and From are the keys of lbsync.yaml.
	Verbatim bool
	From     string
	// Lines are the operator's for the old backend.
	Lines []string
	// NginxKeys are further lines of lbsync.yaml, with which an upstream behaves as before.
	NginxKeys []string
	// servers are those of the old backend, as entries of the registry have them, by address.
	servers []pool.Server
	// hosts are the same with their names, in the operator's order.
	hosts []*host
	// notes say what is different.
	notes []string
}

func (s *service) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

// keep adds a line that lbsync.yaml has as it is. A comment may be in an old character set.
func (s *service) keep(line string) { s.Lines = append(s.Lines, strings.ToValidUTF8(line, "?")) }

// otherServers is for what chooses a server for each client: the servers have a new order.
const otherServers = "with %q, clients may move to another server once"

// names are those that are taken, of services and of directories of the registry.
type names map[string]bool

// newService returns a service for a backend. Its name ends in suffix.
func (n names) newService(old, suffix string, joined bool) *service {
	word := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '_' || r == '-' {
			return r
		}
		return '-'
	}, strings.ToLower(old))
	word = word[:min(len(word), maxName)]
	if word == "" || word[0] < 'a' || word[0] > 'z' {
		word = "s" + word
	}
	s := &service{Name: n.free(word + suffix), Old: old, Prefix: n.free("/" + word)}
	if joined {
		s.Prefix = servicesDir + s.Prefix
	}
	return s
}

// takePlainName names the service like its directory, as routes and the cluster's other load balancers do, unless that name is taken.
// vacated is true if the old backend gives up its own.
func (s *service) takePlainName(taken names, vacated bool) {
	if plain := path.Base(s.Prefix); !taken[plain] || plain == s.Old && vacated {
		s.Name, taken[plain] = plain, true
	}
}

// maxName leaves room for a suffix and a number in the 63 characters of a service's name.
const maxName = 50

// free adds a number to a name that is taken, and takes it.
func (n names) free(name string) string {
	free := name
	for i := 2; n[free]; i++ {
		free = name + "-" + strconv.Itoa(i)
	}
	n[free] = true
	return free
}

// An oldServer is one server of the operator's.
type oldServer struct {
	// text is its whole line or directive.
	text string
	// label is its name. In nginx that is its host name, or empty.
	label string
	// address is HOST:PORT, or another form that no entry can have.
	address string
	// inDNS tells that the balancer follows the host's name in DNS, and oneAddress that it uses only one address of it.
	inDNS, oneAddress bool
	// options are in HAProxy's words, each with its value.
	options []string
	// withWeight returns text with another weight.
	withWeight func(weight int) string
	// static is why it cannot be an entry, whatever its address; or empty.
	static  string
	running runningServer
}

func (o oldServer) has(option string) bool { return slices.Contains(o.options, option) }

// weight is 1 in both balancers if the server names none. They have checked the numbers.
func (o oldServer) weight() int {
	weight, _ := strconv.Atoi(cmp.Or(o.value("weight"), "1"))
	return weight
}

// isActive reports whether it gets requests while all servers are healthy.
func (o oldServer) isActive() bool { return !o.has("backup") && !o.has("disabled") && o.weight() > 0 }

// value returns the value of an option, or nothing.
func (o oldServer) value(name string) string {
	for _, option := range o.options {
		if value, ok := strings.CutPrefix(option, name+" "); ok {
			return value
		}
	}
	return ""
}

// Why a server cannot be an entry of the registry.
const (
	whySocket = "it is a Unix socket"
	whyOwn    = "this load balancer itself listens there"
	whyDNS    = "its name is resolved through DNS at runtime"
	whyText   = "its address is not HOST:PORT"
	whyName   = "its name cannot be resolved on this machine"
	whyTwice  = "another server has the same address"
)

// readServers makes entries of the servers. One that an entry cannot describe stays as it is, among the service's lines. It returns why
// the whole backend has to stay, or nothing.
func (s *service) readServers(ctx context.Context, servers []oldServer, isOwn func(netip.AddrPort) bool) (why string) {
	scale, ok := scaleWeights(servers)
	if !ok {
		return fmt.Sprintf("its weights do not fit the registry's range of 1 to %d", pool.MaxWeight)
	}
	why = "all its servers are out of service or backups"
	for _, old := range servers {
		weight := scale(old.weight())
		entries, reason := old.entries(ctx, weight, isOwn)
		if reason = cmp.Or(reason, s.add(old.label, entries)); reason == "" {
			s.noteAddresses(old, entries)
			s.noteRunning(old)
			continue
		}
		why = fmt.Sprintf("the registry cannot represent \"%s\": %s", old.text, reason)
		if weight == old.weight() {
			s.keep(old.text)
		} else {
			s.keep(old.withWeight(weight))
		}
		s.note("\"%s\" remains a static line under \"extra\" in lbsync.yaml: %s. Delete the line if the server ever registers", old.text, reason)
	}
	if slices.ContainsFunc(s.hosts, (*host).isActive) {
		return ""
	}
	return why
}

// add adds the entries of one server. If one of the addresses is taken, it adds none and returns that as a reason.
func (s *service) add(label string, entries []pool.Server) (why string) {
	for _, one := range entries {
		if _, isTaken := slices.BinarySearchFunc(s.servers, one, pool.Server.Compare); isTaken {
			return whyTwice
		}
	}
	for _, one := range entries {
		at, _ := slices.BinarySearchFunc(s.servers, one, pool.Server.Compare)
		s.servers, s.hosts = slices.Insert(s.servers, at, one), append(s.hosts, &host{Server: one, service: s, label: label})
	}
	return ""
}

// noteAddresses notes what a host name has become.
func (s *service) noteAddresses(old oldServer, entries []pool.Server) {
	for _, one := range entries {
		if !strings.Contains(old.address, one.Addr.Addr().String()) {
			s.note("%s is registered with its current IP address, %s", old.address, one.Addr.Addr())
		}
	}
}

// entries returns an entry for each of the server's addresses, or why there cannot be one.
func (o oldServer) entries(ctx context.Context, weight int, isOwn func(netip.AddrPort) bool) (entries []pool.Server, why string) {
	addrs, why := o.addrs(ctx)
	for _, addr := range addrs {
		one := pool.Server{Addr: addr, Weight: weight, State: o.state(), Backup: o.has("backup")}
		one.MaxConn, _ = strconv.Atoi(o.value("maxconn")) // The balancer has checked the number.
		switch _, err := pool.ParseValue(one.Value(), 0); {
		case isOwn(addr):
			return nil, whyOwn
		case o.static != "":
			return nil, o.static
		case err != nil:
			return nil, err.Error()
		}
		entries = append(entries, one)
	}
	return entries, why
}

// scaleWeights returns a function that gives each weight of some servers a new one. The shares stay exactly the same, and the most common
// weight gets as close as it can to that of a host that registers without one. ok is false if no weights of entries give these shares.
func scaleWeights(servers []oldServer) (scale func(weight int) int, ok bool) {
	var weights []int
	votes, divisor := map[int]int{}, new(big.Int)
	for _, o := range servers {
		if weight := o.weight(); weight > 0 {
			weights = append(weights, weight)
			divisor.GCD(nil, nil, divisor, big.NewInt(int64(weight)))
			if o.isActive() {
				votes[weight]++
			}
		}
	}
	if len(weights) == 0 {
		return func(weight int) int { return weight }, true
	}
	unit := int(divisor.Int64())
	common := slices.MaxFunc(weights, func(a, b int) int { return cmp.Or(votes[a]-votes[b], a-b) }) / unit
	factor := min(max(1, (pool.DefaultWeight+common/2)/common), pool.MaxWeight/(slices.Max(weights)/unit))
	return func(weight int) int { return weight / unit * factor }, factor > 0
}
