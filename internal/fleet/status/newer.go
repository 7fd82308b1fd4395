package status

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
)

// addNewer adds the changes that load balancers keep although the registry lacks them, as after a restore. A new load balancer would not
// get them.
func (s *Status) addNewer() {
	var keepers groups[reports.Change, string]
	for _, b := range s.snap.Balancers {
		if b.Silent {
			continue
		}
		for _, c := range b.Newer {
			c.Version = "" // Load balancers may differ only in that.
			keepers.add(c, b.Name)
		}
		if b.MoreNewer > 0 {
			s.add(Problem{
				Severity: Degraded, Kind: OfBalancer, Action: "Repeat the listed changes, and the others will appear.",
				Text: "The registry lacks " + text.Count(b.MoreNewer, "more change") + " that " + b.Name + " keeps",
			})
		}
	}
	for c, names := range keepers.all {
		what, action := s.describeChange(c)
		if what != "" {
			problem := "The registry lacks a change that holds on " + Some(slices.Compact(names)) + ": " + what
			s.add(Problem{Severity: Degraded, Kind: OfBalancer, Text: problem, Action: action})
		}
	}
}

// listsAsNewer reports whether there are some routes, and [Status.addNewer] lists each of them.
func (s *Status) listsAsNewer(names []route.Name) bool {
	for _, name := range names {
		isOfRoute := func(c reports.Change) bool { return c.Key == name.Key() }
		if !slices.ContainsFunc(s.Balancers, func(b Balancer) bool { return !b.Silent && slices.ContainsFunc(b.Newer, isOfRoute) }) {
			return false
		}
	}
	return len(names) > 0
}

// describeChange says what a change is and how to repeat it. Both are empty if it needs no operator, or is another problem's subject.
func (s *Status) describeChange(c reports.Change) (what, action string) {
	dir, key, _ := strings.Cut(strings.TrimPrefix(c.Key, "/"), "/")
	switch "/" + dir {
	case dirs.Routes:
		return describeRoute(c, key)
	case dirs.Drains:
		return describeDrain(c, s.drainLabel(key), s.snap.At)
	case dirs.Settings:
		return s.describeSetting(c, key)
	case dirs.HTTPS:
		return describeHTTPS(c)
	}
	return "", ""
}

func describeRoute(c reports.Change, key string) (what, action string) {
	e := route.ParseEntry(key, c.Value)
	name := string(e.Name)
	switch {
	case e.Fault.Reason == route.InvalidName, e.Fault != route.Fault{} && !c.Deleted:
		return c.Key + " is invalid", "Set the key to any value with " + command("set") + ", and delete it with " + command("rm") + "."
	case c.Deleted && e.FromHost:
		return describeKey(c)
	case c.Deleted:
		return "route " + name + " is removed", repeatWith(command("route", "rm", name))
	}
	words := append([]string{"route", "set", name}, strings.Fields(e.Target.String())...)
	if e.FromHost {
		words = []string{"set", c.Key, c.Value}
	}
	return "route " + name + " leads to " + e.Target.String(), repeatOrEnd(command(words...), command("route", "rm", name))
}

// drainLabel names the machine or the host whose mark has a key below the directory of the drains.
func (s *Status) drainLabel(key string) string {
	if !strings.Contains(key, "/") {
		return key
	}
	if one, name := s.snap.ServiceOf("/" + key); one != nil {
		return one.HostLabel(name)
	}
	return "/" + key
}

func describeDrain(c reports.Change, key string, now time.Time) (what, action string) {
	undrain := command("undrain", key, "--all")
	m := drain.Parse(c.Value)
	switch {
	case c.Deleted || m.Over(now):
		return key + " is no longer drained", "Repeat it with " + undrain + ", or drain it again."
	case !m.IsOrder() && m.Order == "": // lbsync keeps the mark of a machine that leaves only for a short time.
		return "", ""
	case !m.IsOrder():
		m = drain.Parse(m.Order)
	}
	var parts []drain.Mark
	if json.Unmarshal([]byte(m.Parts), &parts) != nil {
		parts = []drain.Mark{m}
	}
	var commands []string
	for _, part := range parts {
		if !part.Over(now) {
			commands = append(commands, drainCommand(key, part, now))
		}
	}
	return key + " is " + m.String(), repeatOrEnd(strings.Join(commands, " and "), undrain)
}

func drainCommand(key string, m drain.Mark, now time.Time) string {
	words := []string{"drain", key}
	if m.Reason != "" {
		words = append(words, "--reason", m.Reason)
	}
	if m.Down {
		words = append(words, "--down")
	}
	if m.CutAfter > 0 {
		words = append(words, "--cut-after", (time.Duration(m.CutAfter) * time.Second).String())
	}
	if !m.Until.IsZero() {
		words = append(words, "--for", (m.Until.Sub(now).Truncate(time.Minute) + time.Minute).String())
	}
	return command(words...)
}

func (s *Status) describeSetting(c reports.Change, key string) (what, action string) {
	if c.Deleted {
		c.Value = setting.Unset
	}
	e := setting.ParseEntry(key, c.Value)
	if e.Err != nil || s.snap.Settings == nil {
		return "", ""
	}
	if _, exists := s.snap.Settings.Entries.Find(e.Service, e.Name); !exists { // See [cohort.lost].
		return "", ""
	}
	what = string(e.Name) + " of service " + e.Service
	if e.Value == "" {
		return what + " is unset", repeatWith(unsetCommand(e.Service, e.Name))
	}
	return what + " is " + e.Value, repeatWith(setCommand(e.Service, e.Name, e.Value))
}

func describeHTTPS(c reports.Change) (what, action string) {
	dir := path.Dir(c.Key)
	name := path.Base(c.Key)
	isCertificate := dir == https.IssuedDir || dir == https.UploadedDir
	switch {
	case c.Key == https.EnabledKey && c.Value == https.Yes:
		return "HTTPS is enabled", "Repeat your " + command("https", "enable") + " with the same flags, before you renew certificates."
	case dir == https.ConfirmedDir: // It follows the certificate.
		return "", ""
	case !isCertificate:
		return describeKey(c)
	case c.Deleted || c.Value == https.Removed:
		return "the HTTPS certificate for " + name + " is removed", repeatWith(command("https", "rm", name))
	case dir == https.UploadedDir:
		return name + " has a newer HTTPS certificate", "Upload it again with " + command("https", "set", "CHAIN", "KEY") + "."
	}
	return name + " has a newer HTTPS certificate",
		"Get a new one with " + command("https", "renew", name) + ". If it needs none, run " + command("https", "rm", name, "--force") + "."
}

func describeKey(c reports.Change) (what, action string) {
	if c.Deleted {
		return c.Key + " is deleted", repeatWith(command("rm", c.Key))
	}
	return c.Key + " is " + text.Shorten(c.Value), repeatWith(command("set", c.Key, c.Value))
}

func repeatWith(command string) string { return "Repeat it with " + command + "." }

func repeatOrEnd(repeat, end string) string {
	return "Repeat it with " + repeat + ", or end it with " + end + "."
}

// command returns a command line in quotes.
func command(args ...string) string {
	words := []string{"registry"}
	for _, arg := range args {
		words = append(words, text.ShellWord(arg))
	}
	return `"` + strings.Join(words, " ") + `"`
}
