package setup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"rollcall/internal/base/text"
)

// text shows the files to write, and the lines that the operator is to change later.
func (p *proposal) text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Generated from %s. Your own files are not changed.\n", p.Source)
	for _, s := range p.Services {
		fmt.Fprintf(&b, "  %s: its servers come from %s in the registry.\n", s.Old, s.Prefix)
	}
	fmt.Fprintf(&b, "\nNew file %s:\n\n%s", p.ConfigPath, indent(p.config))
	for _, f := range p.Files {
		fmt.Fprintf(&b, "\nNew file %s, with the current servers:\n\n%s", f.Path, indent(f.text))
	}
	for _, f := range firstMap(p.routesMap()) {
		fmt.Fprintf(&b, "\nNew file %s:\n\n%s", f.Path, indent(string(f.Content)))
	}
	b.WriteString("\nChanges to apply later, after your servers are registered:\n\n")
	for _, f := range p.changedFiles() {
		b.WriteString(indent(udiff.Unified(f.path, f.path, f.text, f.changed())))
	}
	b.WriteString("\nNotes:\n")
	for _, note := range append(p.serviceNotes(), p.notes...) {
		fmt.Fprintf(&b, "  * %s.\n", note)
	}
	return b.String() + "\n"
}

// serviceNotes returns each note of the services once, after the names of those that have it.
func (p *proposal) serviceNotes() (notes []string) {
	owners := map[string][]string{}
	for _, s := range p.Services {
		for _, note := range s.notes {
			if owners[note] == nil {
				notes = append(notes, note)
			}
			owners[note] = append(owners[note], s.Name)
		}
	}
	for i, note := range notes {
		notes[i] = strings.Join(slices.Compact(owners[note]), ", ") + ": " + note
	}
	return notes
}

func indent(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimRight("    "+line, " \n") + "\n")
	}
	return b.String()
}

// usualConfig is the lbsync.yaml that the systemd unit of lbsync reads.
const usualConfig = "/etc/rollcall/lbsync.yaml"

// startCommand starts lbsync with an lbsync.yaml.
func startCommand(config string) string {
	if config == usualConfig {
		return "systemctl enable --now rollcall-lbsync"
	}
	return "registry lbsync --config " + text.ShellWord(config)
}

// nextSteps are numbered, with the commands.
func (p *proposal) nextSteps() string {
	steps := "Next steps:\n\n" + p.registerStep() + "\n" +
		p.switchStep() + "\n" +
		"  3. Start lbsync. Then \"registry lbsync status\" shows your servers.\n" + commands("", []string{startCommand(p.ConfigPath)})
	if p.Routing != nil {
		steps += publishStep
	}
	if p.joined {
		return steps + p.joinStep()
	}
	return steps + p.agentStep()
}

// switchStep has the operator put the changed files in place, unless one has got another change since.
func (p *proposal) switchStep() string {
	var compare, over, back []string
	for _, f := range p.changedFiles() {
		path, before, after := text.ShellWord(f.path), text.ShellWord(f.before()), text.ShellWord(f.after())
		compare = append(compare, "cmp "+before+" "+path)
		over = append(over, "cp "+after+" "+path)
		if f != p.serviceFile { // HAProxy may go on with its arguments.
			back = append(back, "cp "+before+" "+path)
		}
	}
	over = append(compare, over...)
	wayBack := "     To roll back:\n"
	if p.needsChange {
		wayBack = "     To roll back: stop lbsync, because its file depends on the changes. Then:\n"
		back = append(back, "truncate -s 0 "+text.ShellWord(p.Files[0].Path))
	}
	// lbsync cannot see nginx's own upstreams, so it would confirm drains that have no effect.
	if p.ConfigPath == usualConfig && (p.needsChange || p.Kind == "nginx") {
		wayBack, back = "     To roll back:\n", slices.Insert(back, 0, "systemctl disable --now rollcall-lbsync")
	}
	text := "  2. Send requests to lbsync's servers: install the copies that contain the changes above. If you have edited a file since, cmp fails and\n" +
		"     nothing is copied. In that case, apply the changes manually.\n"
	if p.arguments != "" {
		return text + commands(" &&", over) + "     Then restart HAProxy with these arguments, in addition to -W and your own. Requests fail during the restart.\n" +
			commands("", []string{p.arguments}) + wayBack + commands(" &&", back) + "     Then reload HAProxy.\n"
	}
	load, reload := "systemctl reload haproxy", "systemctl reload haproxy"
	if p.Kind == "nginx" {
		load, reload = strings.Join(p.Reload, " "), strings.Join(p.Reload, " ")
	}
	if p.restarts {
		load = "systemctl restart haproxy"
		text += "     HAProxy must restart to load lbsync's file. Requests fail for about a second, so choose a time with little traffic.\n" +
			"     The restart undoes what was set at run time, unless a note above says that it stays.\n"
	}
	return text + commands(" &&", append(over, load)) + wayBack + commands(" &&", append(back, reload))
}

// commands are lines to copy.
func commands(between string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return "       " + strings.Join(lines, between+"\n       ") + "\n"
}
