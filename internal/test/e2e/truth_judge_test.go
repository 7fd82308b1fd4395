//go:build linux

package e2e

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/model/reports"
	"rollcall/internal/test/testsite"
)

// judge waits until nothing untrue is said for some time, and reports whether that has happened. A verdict that comes and goes would never
// outlast an alert's "for". Some of these times outlast a report, so that a late false alarm shows.
func (s *truthSite) judge() bool {
	steady := pickSome(s.rand, []time.Duration{6 * time.Second, 6 * time.Second, 10 * time.Second, reports.TTL + 3*time.Second}, 1)[0]
	began := time.Now()
	trueSince := began
	noteAt := began.Add(alertTimeout / 10)
	var previous firingAlerts
	for looks := 1; ; looks++ {
		seen := s.look()
		untruths := s.untruths(seen)
		if looks > 1 && !slices.Equal(seen.ofNodes, previous) {
			untruths = append(untruths, fmt.Sprint("the alerts have changed from ", previous))
		}
		previous = seen.ofNodes
		switch {
		case len(untruths) > 0 && time.Since(began) > alertTimeout:
			s.t.Errorf("UNTRUE after %v: %s\n%v", alertTimeout, strings.Join(untruths, "; "), seen)
			return false
		case len(untruths) > 0:
			trueSince = time.Now()
			looks = 0
			if trueSince.After(noteAt) {
				s.note("still waiting, since %s: %v", untruths[0], seen)
				noteAt = noteAt.Add(alertTimeout / 2)
			}
		case time.Since(trueSince) >= steady && looks >= 3:
			s.note("true after %v: %v", trueSince.Sub(began).Round(time.Second), seen)
			return true
		}
		time.Sleep(time.Second)
	}
}

// untruths has the rules. It returns those that are broken.
func (s *truthSite) untruths(seen truthLook) (broken []string) {
	rule := func(applies, holds bool, text string) {
		if applies && !holds {
			broken = append(broken, text)
		}
	}
	// Whatever is in front of the load balancers avoids those that do not run, so these have no visits.
	isDown := len(seen.visits) == 0 || slices.ContainsFunc(seen.visits, func(v *truthVisit) bool { return v.served == 0 })
	isServed := !isDown && !slices.ContainsFunc(seen.visits, func(v *truthVisit) bool { return v.served < truthRequests })
	hasNode := countIn(s.nodes, machineOn) > 0
	code := seen.status.code
	// Nobody can know whether a load balancer without power still serves.
	isUnknown := len(seen.visits) == 0 && s.hasSilentBalancer() && code == 7
	mustPage := isDown || !hasNode || s.hasSilentBalancer() || countIn(machinesOf(s.hostsOf("web")), machineDead) >= 3

	rule(isDown && hasNode, code == 8 || isUnknown, "visitors fail, but status has no outage")
	for _, v := range seen.visits { // The route's outage must not hide that of web.
		isNamed := seen.status.hasOutageOf("/services/web") || seen.status.hasOutageOf("/services/typo")
		rule(hasNode && v.domain != shopRoute && v.served == 0, isNamed, "the visitors of web fail, but status has no outage of it")
	}
	rule(!isDown && !isServed, code != 0, "some visitors fail, but status is ok")
	rule(isServed, code != 8, "all visitors are served, but status has an outage")
	rule(s.needsOperator(), code != 0, "redundancy is lost or a file has a typo, but status is ok")
	rule(s.isRepaired(), isServed, "everything is repaired, but visitors fail")
	rule(s.isRepaired(), code == 0 && len(seen.status.Problems) == 0, "everything is repaired, but status has a problem")
	for node, problems := range seen.pages {
		rule(true, slices.Equal(problems, seen.status.asOnPage()), fmt.Sprintf("the page of %s has other problems: %q", node, problems))
	}
	for scraped, critical := range map[string]firingAlerts{"nodes": seen.ofNodes, "nodes and lbsync": seen.ofAll} {
		with := " with metrics of " + scraped
		rule(mustPage, len(critical) > 0, "nobody is paged"+with)
		rule(isDown, s.pagesOnce(critical), "one outage pages more than once"+with)
		rule(true, critical.has("RollcallOutage") == (code == 8), "RollcallOutage differs from status"+with)
		rule(s.isRepaired(), len(critical) == 0, "everything is repaired, but somebody is paged"+with)
	}
	rule(isServed && !mustPage, len(seen.ofNodes) == 0, "all visitors are served, but somebody is paged")
	rule(code != 0, len(seen.ofNodes)+len(seen.warnings) > 0, "status has a problem, but no alert fires")
	rule(code == 0, !seen.warnings.has("RollcallProblem"), "status is ok, but RollcallProblem fires")
	return broken
}

// pagesOnce reports whether each event has at most one alert, and so has each service.
func (s *truthSite) pagesOnce(critical firingAlerts) bool {
	if countIn(s.nodes, machineOn) == 0 { // Without a verdict, each lbsync has its own series of an alert.
		critical = slices.CompactFunc(slices.Clone(critical), func(a, b firingAlert) bool { return a.Alertname == b.Alertname })
	}
	seen := map[string]bool{}
	for _, a := range critical {
		if a.Service != "" && seen[path.Base(a.Service)] {
			return false
		}
		seen[path.Base(a.Service)] = true
	}
	return len(critical) <= s.events
}

func (s *truthSite) hasSilentBalancer() bool {
	return slices.ContainsFunc(s.balancers, func(b *truthBalancer) bool { return b.machine.state == machineDead })
}

// needsOperator reports whether something is a problem even while all visitors are served.
func (s *truthSite) needsOperator() bool {
	return countIn(s.nodes, machineOn) < 2 ||
		slices.ContainsFunc(s.balancers, func(b *truthBalancer) bool { return b.hasTypo || b.Proxy.HasEnded() })
}

// A truthLook is what visitors get, and what operators are told.
type truthLook struct {
	visits []*truthVisit
	status siteStatus
	pages  map[string][]string // the problems, by node
	// ofNodes and ofAll are the critical alerts of the two monitors. The warnings are those of the first.
	ofNodes, ofAll, warnings firingAlerts
}

func (l truthLook) String() string {
	lines := []string{fmt.Sprintf("%v, exit code %d, critical %v, with lbsync %v", l.visits, l.status.code, l.ofNodes, l.ofAll)}
	for _, p := range l.status.Problems {
		lines = append(lines, p.Severity+": "+p.Text)
	}
	return strings.Join(lines, "\n\t")
}

func (s *truthSite) look() truthLook {
	seen := truthLook{visits: s.visit(), pages: map[string][]string{}}
	cmd := s.Command(s.t.Context(), "status", "--json")
	out, _ := cmd.Output() // The exit code is judged.
	seen.status.code = cmd.ProcessState.ExitCode()
	if len(out) > 0 {
		must(s.t, json.Unmarshal(out, &seen.status))
	}
	for i, n := range s.Nodes {
		if s.nodes[i].state == machineOn {
			seen.pages[n.Name] = s.problemsOnPage(n)
		}
	}
	seen.ofNodes = s.ofNodes.firingAs("critical")
	seen.ofAll = s.ofAll.firingAs("critical")
	seen.warnings = s.ofNodes.firingAs("warning")
	return seen
}

type firingAlert struct{ Alertname, Service string }

func (a firingAlert) String() string { return a.Alertname + "{" + a.Service + "}" }

type firingAlerts []firingAlert

func (all firingAlerts) has(name string) bool {
	return slices.ContainsFunc(all, func(a firingAlert) bool { return a.Alertname == name })
}

// firingAs returns the alerts of a severity, one for each series, in order.
func (m *monitor) firingAs(severity string) (all firingAlerts) {
	var answer struct {
		Data struct {
			Result []struct{ Metric firingAlert }
		}
	}
	text := textAt(m.base + "/api/v1/query?query=" + url.QueryEscape(`ALERTS{alertstate="firing",severity="`+severity+`"}`))
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		m.t.Fatalf("%v in %s", err, text)
	}
	for _, series := range answer.Data.Result {
		all = append(all, series.Metric)
	}
	slices.SortFunc(all, func(a, b firingAlert) int { return strings.Compare(a.String(), b.String()) })
	return all
}

var (
	pageProblem = regexp.MustCompile(`<a data-problem="(?:(outage)|\w+)"[^>]*>([^<]*)</a>`)
	// movingFigure matches times and shares, which differ from one moment or node to the next.
	movingFigure = regexp.MustCompile(`\b\d+(:\d\d)+|\b[\d.]+(%|s\b)`)
)

func problemLine(isOutage bool, text string) string {
	if isOutage {
		text = "outage: " + text
	}
	text = strings.ReplaceAll(text, "/services/", "") // JSON has full names, and the page mostly short ones.
	return movingFigure.ReplaceAllString(text, "#")
}

func (s siteStatus) asOnPage() (problems []string) {
	for _, p := range s.Problems {
		problems = append(problems, problemLine(p.Severity == "outage", withoutFiles(p.Text)))
	}
	slices.Sort(problems)
	return problems
}

func (s *truthSite) problemsOnPage(n *testsite.Node) (problems []string) {
	c := http.Client{Timeout: statusPatience, Transport: &http.Transport{TLSClientConfig: s.TLS.Clone(), DisableKeepAlives: true}}
	resp, err := c.Get(n.URL + "/ui")
	if err != nil {
		return []string{err.Error()}
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body) // A part has no summary.
	if !pageSummary.Match(text) || !strings.Contains(string(text), "</html>") {
		return []string{resp.Status + " without a summary"}
	}
	for _, found := range pageProblem.FindAllStringSubmatch(string(text), -1) {
		problems = append(problems, problemLine(found[1] != "", html.UnescapeString(found[2])))
	}
	slices.Sort(problems)
	return problems
}

// truthRequests are enough for three turns of the round robin.
const truthRequests = 12

// A truthVisit is [truthRequests] requests for one domain at one load balancer.
type truthVisit struct {
	balancer *truthBalancer
	domain   string
	served   int // those that a host has counted and answered
	counted  map[*truthHost]int
}

func (v *truthVisit) String() string {
	return fmt.Sprintf("%s@%s:%d/%d", v.domain, v.balancer.Name, v.served, truthRequests)
}

// visit sends visitors to each load balancer that runs. One request against the promise of a wait fails the test.
func (s *truthSite) visit() (visits []*truthVisit) {
	for _, b := range s.balancers {
		if b.Proxy.HasEnded() {
			continue
		}
		for _, domain := range s.domains {
			v := s.visitAt(b, domain)
			s.checkPromises(v)
			visits = append(visits, v)
		}
	}
	return visits
}

func (s *truthSite) visitAt(b *truthBalancer, domain string) *truthVisit {
	v := &truthVisit{balancer: b, domain: domain, counted: map[*truthHost]int{}}
	var mu sync.Mutex // guards v
	var visitors sync.WaitGroup
	for range truthRequests {
		id := "/" + rand.Text()
		r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://"+b.ip+id, http.NoBody)
		must(s.t, err)
		r.Host = domain
		r.Close = true
		visitors.Go(func() {
			resp, err := (&http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{}}).Do(r)
			if err == nil {
				resp.Body.Close()
			}
			mu.Lock()
			defer mu.Unlock()
			hasArrived := false
			for _, h := range s.hosts {
				if _, has := h.requests.Load(id); has {
					v.counted[h]++
					hasArrived = true
				}
			}
			if hasArrived && err == nil && resp.StatusCode == http.StatusOK {
				v.served++
			}
		})
	}
	visitors.Wait()
	return v
}

// serviceOf returns the service that must get a visit; empty if no wait has confirmed the route there.
func (s *truthSite) serviceOf(v *truthVisit) string {
	switch {
	case v.domain != shopRoute:
		return "web"
	case slices.Contains(s.routedAt, v.balancer):
		return s.routed
	}
	return ""
}

// checkPromises reports each broken one once.
func (s *truthSite) checkPromises(v *truthVisit) {
	for h, count := range v.counted {
		if slices.Contains(h.drainedAt, v.balancer) {
			s.t.Errorf("UNTRUE: drain --wait has succeeded, but %s counts %d requests of %v", h.Name, count, v)
			h.drainedAt = nil
		}
		if want := s.serviceOf(v); want != "" && want != h.Service {
			s.t.Errorf("UNTRUE: the route to %s was confirmed, but %s counts %d requests of %v", want, h.Name, count, v)
			s.routedAt = nil
		}
	}
}
