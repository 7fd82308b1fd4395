package haproxycerts

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxyconf"
)

// scriptAnswer matches the answer to challenges that rollcall-https has written.
var scriptAnswer = regexp.MustCompile(`^http-request return .*%\[path,field\(-1,/\)\]\.([\w-]+) if .*rc_challenge`)

// A configuration is what HAProxy's files say about HTTPS.
type configuration struct {
	global    []haproxyconf.Line
	frontends []*haproxyconf.Section
	binds     []bind
	// withPaths are the lines that may name a file.
	withPaths []haproxyconf.Line
	// script is the line of rollcall-https that answers all challenges, if there is one.
	script struct{ thumbprint, place string }
}

func readConfiguration(paths []string) (c configuration) {
	for _, s := range haproxyconf.Read(paths).Sections {
		if s.Kind() == "global" {
			c.global = append(c.global, s.Lines...)
		}
		if s.IsFrontend() {
			c.frontends = append(c.frontends, s)
			c.binds = append(c.binds, bindsOf(s)...)
		}
		for _, l := range s.Lines {
			if strings.ContainsAny(l.Text, "/$") {
				c.withPaths = append(c.withPaths, l)
			}
		}
	}
	for _, l := range c.withPaths {
		if match := scriptAnswer.FindStringSubmatch(l.Joined()); match != nil {
			c.script.thumbprint = match[1]
			c.script.place = l.Place()
		}
	}
	return c
}

// fileWith returns the first file that has a path outside of comments, or "".
func (c configuration) fileWith(path string) string {
	for _, l := range c.withPaths {
		if slices.ContainsFunc(l.Words, func(word string) bool { return strings.Contains(word, path) }) {
			return l.File.Path
		}
	}
	return ""
}

// isStrict reports whether a bind line has no default certificate.
func (c configuration) isStrict(b bind) bool {
	return b.has("strict-sni") || c.hasGlobal("strict-sni") && !b.has("no-strict-sni")
}

func (c configuration) hasGlobal(word string) bool {
	return slices.ContainsFunc(c.global, func(l haproxyconf.Line) bool { return slices.Contains(l.Words, word) })
}

func (c configuration) hasDirectory(dir certs.Dir) bool { return len(c.directoryBinds(dir)) > 0 }

// directoryBinds returns those that take all certificates.
func (c configuration) directoryBinds(dir certs.Dir) []bind {
	return slices.DeleteFunc(slices.Clone(c.binds), func(b bind) bool { return !slices.Contains(b.paths("crt"), dir.Certs()) })
}

// contentAtStart returns what HAProxy would load now.
func (c configuration) contentAtStart(goal certs.Goal) content {
	found := newContent(c.hasDirectory(goal.Dir))
	userOf := c.users(goal.Dir)
	for _, f := range goal.Files {
		if found.HasDirectory || userOf(f.Path) != "" {
			found.IDs[f.Name] = https.IDOf(f.Chain)
		}
	}
	for t, wanted := range tablesOf(goal) {
		if c.fileWith(t.path(goal.Dir)) != "" {
			found.Tables[t] = wanted
		}
	}
	return found
}

// listeners returns those with files of the directory, and then the others on port 443.
func (c configuration) listeners(dir certs.Dir) []certs.Listener {
	var ours, others []certs.Listener
	for _, b := range c.binds {
		switch {
		case !b.has("ssl") || !b.ip.IsValid() || b.port == 0:
		case strings.Contains(b.Joined(), dir.Certs()):
			ours = append(ours, b.listener())
		case b.port == httpsPort:
			others = append(others, b.listener())
		}
	}
	return append(ours, others...)
}

// hasWindow reports whether the size of the visitors' HTTP/2 window is set.
func (c configuration) hasWindow() bool {
	return c.hasGlobal("tune.h2.initial-window-size") || c.hasGlobal("tune.h2.fe.initial-window-size")
}

// bufferSize returns tune.bufsize in bytes.
func (c configuration) bufferSize() int {
	size := 16 << 10
	for _, l := range c.global {
		digits, isKiB := strings.CutSuffix(strings.ToLower(l.Argument()), "k")
		number, err := strconv.Atoi(digits)
		if l.Words[0] != "tune.bufsize" || err != nil {
			continue
		}
		size = number
		if isKiB {
			size <<= 10
		}
	}
	return size
}
