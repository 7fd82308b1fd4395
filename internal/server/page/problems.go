package page

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
)

const (
	// maxProblems is how many problems the page has, and maxOpenProblems how many of them are not folded.
	maxProblems, maxOpenProblems = 50, 4
	// maxRelated is how many related problems are named, and maxOpenRelated how many of them outside the details.
	maxRelated, maxOpenRelated = 20, 2
)

// problems are the incidents as the page shows them.
type problems struct {
	Shown []problem
	// More is how many are left out.
	More int
}

// A problem is an incident as the page shows it.
type problem struct {
	statement
	ID     string
	Remedy []phrase
	// Related are the first causes or effects. Details has each whole statement; it is empty if that would add nothing.
	Related, Details []statement
	// MoreDetails is how many related problems are left out.
	MoreDetails int
	Absences    []absence
}

// An absence is what a Forget button is about. Its key says that a load balancer is missing, or is the prefix of missing hosts.
type absence struct{ Key, What string }

// A statement is one problem of the status, with the address of the place where one sees more.
type statement struct {
	Tone                        tone
	Label, Headline, Text, Link string
	// Advice is empty if it is the same as the remedy.
	Advice []phrase
}

func newProblems(incidents []status.Incident) problems {
	all := problems{More: max(len(incidents)-maxProblems, 0)}
	alike := map[string]int{}
	for i := range len(incidents) - all.More {
		p := newProblem(&incidents[i])
		words := digits.ReplaceAllString(p.Headline, "") // Its details stay open while its figures change.
		alike[words]++
		p.ID = idOf(fmt.Sprint("problem ", alike[words], words))
		all.Shown = append(all.Shown, p)
	}
	return all
}

func newProblem(of *status.Incident) problem {
	p := problem{statement: newStatement(of.Problem), Remedy: phrasesOf(of.Remedy())}
	p.addAbsence(of.Problem)
	p.MoreDetails = max(len(of.Related)-maxRelated, 0)
	p.Details = []statement{p.statement}
	for _, other := range of.Related[:len(of.Related)-p.MoreDetails] {
		s := newStatement(other.Problem)
		s.Label = other.Role
		if other.Advice() != of.Advice() {
			s.Advice = phrasesOf(other.Advice())
		}
		p.Details = append(p.Details, s)
		p.addAbsence(other.Problem)
	}
	p.Related = p.Details[1:min(len(p.Details), 1+maxOpenRelated)]
	if len(p.Details) == 1 && p.Headline == p.Text {
		p.Details = nil
	}
	return p
}

var digits = regexp.MustCompile(`\b\d+\b`)

func newStatement(of status.Problem) statement {
	s := statement{Tone: tones[of.Severity], Label: of.Label(), Headline: of.Headline(), Text: of.Text}
	subject := url.QueryEscape(of.Subject)
	switch of.Kind {
	case status.OfSilentBalancer:
		s.Link = "ui/balancer?key=" + subject
	case status.OfService:
		s.Link = "ui?q=" + subject + "%2F"
	case status.OfHost, status.OfMissingHost, status.OfLostHosts:
		s.Link = "ui/host?key=" + subject
	case status.OfRoute, status.OfSite:
		s.Link = "ui?q=" + subject
	default:
	}
	if subject == "" {
		s.Link = ""
	}
	return s
}

// addAbsence offers to forget what a problem misses, if anything.
func (p *problem) addAbsence(of status.Problem) {
	var a absence
	switch of.Kind {
	case status.OfSilentBalancer:
		a = absence{of.Subject, "the silent load balancer, if it is retired"}
	case status.OfMissingHost, status.OfLostHosts:
		a = absence{of.Service, "all missing hosts of " + dirs.ServiceName(of.Service) + ", if they are retired"}
	default:
	}
	if a.Key != "" && !slices.Contains(p.Absences, a) {
		p.Absences = append(p.Absences, a)
	}
}

// A phrase is a part of a remedy: some words, or a command.
type phrase struct {
	Text      string
	IsCommand bool
	// IsComplete is true for a command that can be copied, and false for the name or the pattern of one.
	IsComplete bool
}

// quotedCommand matches a command in a remedy. An argument in single quotes may contain anything.
var quotedCommand = regexp.MustCompile(`"((?:registry|journalctl|systemctl|kubectl) (?:'[^']*'|\\'|[^"'\\])*)"`)

// commandNames are the commands that remedies name without the arguments that they need.
var commandNames = []string{
	"registry register", "registry join", "registry rm", "registry set", "registry route set", "registry token create",
	"registry https enable", "registry https set",
}

// placeholder matches a word such as NAME, which the reader must replace.
var placeholder = regexp.MustCompile(`[ =][A-Z]{3,}( |$)`)

func phrasesOf(remedy string) (all []phrase) {
	end := 0
	for _, at := range quotedCommand.FindAllStringSubmatchIndex(remedy, -1) {
		command := remedy[at[2]:at[3]]
		isComplete := !slices.Contains(commandNames, command) && !placeholder.MatchString(command)
		all = append(all, phrase{Text: remedy[end:at[0]]})
		all = append(all, phrase{Text: command, IsCommand: true, IsComplete: isComplete})
		end = at[1]
	}
	return append(all, phrase{Text: remedy[end:]})
}

// problemsBlock renders the problems, with the Forget buttons that the viewer may use.
func problemsBlock(all problems, may permissions) block {
	shown := slices.Clone(all.Shown)
	for i := range shown {
		shown[i].Absences = slices.DeleteFunc(slices.Clone(shown[i].Absences), func(a absence) bool { return !may.forget[a.Key] })
	}
	open := min(len(shown), maxOpenProblems)
	list := struct {
		Open, Folded []problem
		More, Rest   int
	}{shown[:open], shown[open:], all.More, len(shown) - open + all.More}
	return block{id: "trouble", class: "trouble", parts: []element{newElement("problems", "problems", list)}}
}
