package haproxycerts

import (
	"fmt"
	"slices"

	"rollcall/lbsync/internal/certs"
)

// explain says why the frontend of "registry join" lacks the lines.
func explain(f frontend, dir certs.Dir, cause error, outcome *certs.Outcome) {
	outcome.Advice = fmt.Sprintf("lbsync cannot add the lines for HTTPS to %s: %v; correct that or add them yourself, then reload HAProxy",
		f.file.Path, cause)
	outcome.Lines = allLines(dir, f.binds)
}

// advise says what to add to a configuration that lbsync does not edit.
func advise(c configuration, f frontend, dir certs.Dir, generated string) (advice string, lines []string) {
	place := "the frontend for port 80"
	if f.section != nil {
		place = fmt.Sprintf("%s %s (%s)", f.section.Kind(), f.section.Name(), f.section.Head.Place())
	}
	step := "add the lines for HTTPS above the rules of " + place + ", and reload HAProxy"
	if f.file.Path == generated {
		step = `add the lines for HTTPS to the frontend in a template of your own ("template" in lbsync.yaml), and reload lbsync`
	}
	withTLS := slices.IndexFunc(c.binds, func(b bind) bool { return b.hasHTTPSPort() && b.has("ssl") })
	if withTLS >= 0 {
		return fmt.Sprintf(`HAProxy has its own certificates; append "crt %s" to %s, %s`, dir.Certs(), c.binds[withTLS].Place(), step),
			ruleLines(dir)
	}
	if i := slices.IndexFunc(c.binds, bind.hasHTTPSPort); i >= 0 {
		return c.binds[i].Place() + " uses port 443; free it or choose another address, " + step, allLines(dir, f.binds)
	}
	return "HAProxy does not use the registry's certificates; " + step, allLines(dir, f.binds)
}
