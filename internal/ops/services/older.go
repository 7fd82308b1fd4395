package services

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
)

// An olderBalancer reports hosts or routes, and its lbsync does not know settings.
type olderBalancer struct {
	wait.Identity
	kind       string
	hasService bool
}

const isOlder = "its lbsync is too old to take settings from the registry"

func (v view) older(service string) []olderBalancer {
	var all []olderBalancer
	add := func(who wait.Identity, kind string, hasService bool) {
		i := slices.IndexFunc(all, func(b olderBalancer) bool { return isSame(b.Identity, who) })
		if i < 0 {
			all = append(all, olderBalancer{who, kind, hasService})
		} else if hasService {
			all[i].hasService = true
		}
	}
	for _, b := range v.hostReports {
		if b.Reports() && !b.Ended {
			add(wait.Identity{Name: reports.NameOf(&b.Report), Label: b.Label}, b.Kind, b.Service == service)
		}
	}
	for _, r := range v.routeReports {
		add(wait.IdentityOf(r.Header), r.Kind, r.Has(service))
	}
	return slices.DeleteFunc(all, func(b olderBalancer) bool { return v.knowsSettings(b.Identity) })
}

func (b olderBalancer) judge(service string, wanted setting.Values) wait.Answer {
	a := wait.Answer{Identity: b.Identity, Outcome: wait.Met, Text: isOlder}
	switch {
	case !b.hasService:
		a.Outcome = wait.Unrelated
		a.Text = "does not have this service now, and " + isOlder
	case len(flagsOf(wanted)) > 0:
		a.Outcome = wait.Refused
		a.Text += "; " + b.help(service, wanted)
	}
	return a
}

// help names the lines that do the same with an lbsync from before settings.
func (b olderBalancer) help(service string, wanted setting.Values) string {
	var keys, extra, location, rest []string
	for _, name := range setting.Names {
		value := wanted[name]
		key := olderKey(b.kind, service, name, value)
		switch {
		case value == "":
		case key != "":
			keys = append(keys, "'"+key+"'")
		case b.kind == "haproxy" && haproxyLine(name, value) != "":
			extra = append(extra, "'"+haproxyLine(name, value)+"'")
		case b.kind == "nginx" && name == setting.ResponseTimeout:
			location = append(location, "'proxy_read_timeout "+value+";'")
		default:
			rest = append(rest, string(name))
		}
	}
	var edits []string
	add := func(lines []string, place string) {
		if len(lines) > 0 {
			edits = append(edits, strings.Join(lines, ", ")+" to "+place)
		}
	}
	add(keys, "services."+service+" in lbsync.yaml")
	add(extra, "services."+service+".extra.haproxy in lbsync.yaml")
	add(location, "the service's location in nginx")
	if len(edits) == 0 {
		return "upgrade it"
	}
	help := "upgrade it, or add " + strings.Join(edits, " and ")
	if len(keys)+len(extra) > 0 {
		help += fmt.Sprintf(" (a new entry also needs its prefix, and its name in %s[].services)", b.kind)
	}
	if len(rest) > 0 {
		help += ", which leaves out " + strings.Join(rest, ", ")
	}
	return help
}

func olderKey(kind, service string, name setting.Name, value string) string {
	switch {
	case kind == reports.KindFeed:
		return ""
	case name == setting.Balance, name == setting.FailOpen:
		return name.YAMLKey() + ": " + value
	case kind != "haproxy", value == setting.None:
		return ""
	case name == setting.Sticky:
		return "cookie: " + setting.CookieName(service)
	case name == setting.HTTPCheck:
		check, _ := setting.ParseCheck(value) // It is canonical.
		fields := fmt.Sprintf("path: %q, status: %q", check.Path, cmp.Or(check.Status, setting.DefaultStatuses))
		if check.Host != "" {
			fields += fmt.Sprintf(", host: %q", check.Host)
		}
		return "http_check: {" + fields + "}"
	}
	return ""
}

func haproxyLine(name setting.Name, value string) string {
	switch {
	case name == setting.ResponseTimeout:
		return "timeout server " + value
	case name == setting.IdleTimeout:
		return "timeout tunnel " + value
	case name == setting.Protocol && value == setting.H2C:
		return "default-server proto h2"
	case name == setting.RetryOn && value == setting.None:
		return "retries 0"
	}
	return ""
}
