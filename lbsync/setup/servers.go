package setup

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rollcall/lbsync/internal/haproxyconf"
)

func isServer(line haproxyconf.Line) bool {
	return line.Words[0] == "server" || line.Words[0] == "server-template"
}

// firstOption is the number of words before the options in each kind of line about servers.
var firstOption = map[string]int{"default-server": 1, "server": 3, "server-template": 4}

// flags are the options of servers that have no value, besides those that begin with "no-" or "force-".
var flags = strings.Fields(`agent-check allow-0rtt backup check check-reuse-pool check-send-proxy check-sni-auto check-ssl check-via-socks4
	disabled enabled non-stick renegotiate send-proxy send-proxy-v2 send-proxy-v2-ssl send-proxy-v2-ssl-cn sni-auto ssl ssl-reuse stick
	strict-maxconn tfo tls-tickets`)

// optionsOf returns the options in a line about servers, each with its value.
func optionsOf(line haproxyconf.Line) (options []string) {
	for words := line.Words[min(firstOption[line.Words[0]], len(line.Words)):]; len(words) > 0; {
		n := min(2, len(words))
		if slices.Contains(flags, words[0]) || strings.HasPrefix(words[0], "no-") || strings.HasPrefix(words[0], "force-") {
			n = 1
		}
		options, words = append(options, strings.Join(words[:n], " ")), words[n:]
	}
	return options
}

// settingOf returns what an option sets. Options that undo each other have the same setting.
func settingOf(option string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(option, "no-"), " ")
	switch name {
	case "enabled":
		return "disabled"
	case "proxy-v2-options": // They add up.
		return option
	}
	return name
}

// lastOfEach returns the options that no later one overrides.
func lastOfEach(options []string) (kept []string) {
	for i, option := range options {
		if !slices.ContainsFunc(options[i+1:], func(later string) bool { return settingOf(later) == settingOf(option) }) {
			kept = append(kept, option)
		}
	}
	return kept
}

// defaultOptions returns the options that default-server lines give to the servers of a section.
func defaultOptions(s *section) (options []string) {
	for _, line := range s.Effective() {
		if line.Words[0] == "default-server" {
			options = append(options, optionsOf(line)...)
		}
	}
	return lastOfEach(options)
}

var (
	weightOption = regexp.MustCompile(`\s+weight\s+\d+`)
	// bareIPv6 matches an address without brackets, whose port follows the last colon.
	bareIPv6 = regexp.MustCompile(`^(?:ipv6@)?([0-9a-fA-F]*:[0-9a-fA-F:]*[0-9a-fA-F])(:\d+)$`)
)

// serversOf returns the servers of a section, each with all options that apply to it.
func serversOf(s *section) (servers []oldServer) {
	defaults := defaultOptions(s)
	for _, line := range s.Lines {
		if !isServer(line) {
			continue
		}
		one := oldServer{
			text: line.Text, address: bareIPv6.ReplaceAllString(line.Words[min(firstOption[line.Words[0]], len(line.Words))-1], "[$1]$2"), oneAddress: true,
			label: line.Words[min(1, len(line.Words)-1)], options: lastOfEach(slices.Concat(defaults, optionsOf(line))),
			withWeight: func(weight int) string {
				return appendWords(weightOption.ReplaceAllString(line.Text, ""), "weight "+strconv.Itoa(weight))
			},
		}
		one.inDNS = one.value("resolvers") != "" || line.Words[0] != "server"
		servers = append(servers, one)
	}
	return servers
}

// ofEntries are the settings that each entry of the registry has of its own, or that a server with an IP address does not need.
var ofEntries = strings.Fields(`backup cookie disabled guid id init-addr maxconn resolve-net resolve-opts resolve-prefer resolvers weight`)

// undo has the options that take back what default-server lines would force on all entries.
var undo = map[string]string{"backup": "no-backup", "disabled": "enabled", "maxconn": "maxconn 0"}

// commonOptions returns those options of a server that an entry cannot have.
func (o oldServer) commonOptions() []string {
	return slices.DeleteFunc(slices.Clone(o.options), func(option string) bool { return slices.Contains(ofEntries, settingOf(option)) })
}

// lacks returns an option that only one of two servers has, and that an entry cannot have; or "".
func (o oldServer) lacks(other oldServer) string {
	mine, theirs := o.commonOptions(), other.commonOptions()
	for _, option := range slices.Concat(theirs, mine) {
		if !slices.Contains(mine, option) || !slices.Contains(theirs, option) {
			return option
		}
	}
	return ""
}

// shareOptions returns the options that all hosts of the registry get, besides those of the section's default-server lines: the ones that
// all active servers have. It marks the other servers that must keep their lines. Or it returns why the backend has to stay.
func shareOptions(old *section, servers []oldServer) (shared []string, why string) {
	active := slices.DeleteFunc(slices.Clone(servers), func(o oldServer) bool { return !o.isActive() || socketForm.MatchString(o.address) })
	if !slices.ContainsFunc(servers, func(o oldServer) bool { return !o.has("backup") }) {
		return nil, "it has only backups, and the first host that registers would get all requests"
	}
	if len(active) == 0 {
		active = servers[:1]
	}
	model := active[0]
	for _, other := range active {
		if option := other.lacks(model); option != "" && settingOf(option) != "track" {
			return nil, fmt.Sprintf("only some of its servers have %q, and all hosts of a service have the same options", option)
		}
		if other.value("namespace") != "" {
			return nil, fmt.Sprintf("\"%s\" is in a network namespace, which only a server line can specify", withoutComment(other.text))
		}
		if other.value("track") != "" || other.value("addr") != "" {
			return nil, fmt.Sprintf("the health of \"%s\" is checked at another server or address", withoutComment(other.text))
		}
	}
	markStatic(old, servers, model)
	defaults := defaultOptions(old)
	shared = slices.DeleteFunc(model.commonOptions(), func(option string) bool { return slices.Contains(defaults, option) })
	wanted := maps.Clone(undo)
	if limit := model.value("maxconn"); limit != "" && !slices.ContainsFunc(servers, func(o oldServer) bool { return o.value("maxconn") == "" || o.value("maxconn") == "0" }) {
		wanted["maxconn"] = "maxconn " + limit
		for i := range servers {
			servers[i].options = slices.DeleteFunc(servers[i].options, func(option string) bool { return option == wanted["maxconn"] })
		}
	}
	for _, setting := range slices.Sorted(maps.Keys(wanted)) {
		now := undo[setting]
		if i := slices.IndexFunc(defaults, func(option string) bool { return settingOf(option) == setting }); i >= 0 {
			now = defaults[i]
		}
		if now != wanted[setting] {
			shared = append(shared, wanted[setting])
		}
	}
	return shared, ""
}

// markStatic gives a reason to each server that would behave otherwise as an entry with the options of the model.
func markStatic(old *section, servers []oldServer, model oldServer) {
	backups := len(slices.DeleteFunc(slices.Clone(servers), func(o oldServer) bool { return !o.has("backup") }))
	for i, o := range servers {
		switch option := o.lacks(model); {
		case option != "" && !socketForm.MatchString(o.address):
			servers[i].static = fmt.Sprintf("it differs from the active servers in %q", option)
		case o.has("backup") && backups > 1 && !old.hasOption("allbackups"):
			servers[i].static = "backups are used in the order of their lines"
		case o.weight() == 0:
			servers[i].static = "an entry with weight 0 gets requests when no other host is up"
		}
	}
}
