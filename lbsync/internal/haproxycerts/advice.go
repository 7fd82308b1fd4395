package haproxycerts

import (
	"fmt"
	"slices"

	"rollcall/lbsync/internal/certs"
)

// explain says why the frontend of "registry join" lacks the lines.
func explain(c configuration, f frontend, dir certs.Dir, cause error, outcome *certs.Outcome) {
	outcome.Advice = fmt.Sprintf("lbsync cannot add the lines for HTTPS to %s: %v; correct that or add them yourself, then reload HAProxy",
		f.file.Path, cause)
	outcome.Lines = printedLines(c, f, dir)
}

// printedLines returns the lines for a frontend without HTTPS. The operator pastes them there, so the global line is in a comment.
func printedLines(c configuration, f frontend, dir certs.Dir) []string {
	lines := allLines(dir, f.binds)
	if c.hasWindow() {
		return lines
	}
	return append(lines, "# HAProxy before 3.1 also needs this line in its global section, or distant uploads are slow:", "#     "+windowLine)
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
	if !c.hasWindow() {
		step += fmt.Sprintf("; before HAProxy 3.1, first add %q to the global section", windowLine)
	}
	if i := slices.IndexFunc(c.binds, bind.hasHTTPSPort); i >= 0 {
		return c.binds[i].Place() + " uses port 443; free it or choose another address, " + step, printedLines(c, f, dir)
	}
	return "HAProxy does not use the registry's certificates; " + step, printedLines(c, f, dir)
}
