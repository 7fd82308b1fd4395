package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aymanbagabas/go-udiff"
	"golang.org/x/net/html"

	"rollcall/internal/model/reports"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

// A golden is the node of one scenario, and the transcript of what users have seen of it.
type golden struct {
	t          *testing.T
	url        string
	network    http.RoundTripper
	client     *client.Client // an admin's
	tokenFile  string         // the user's; empty for none
	transcript strings.Builder
	looked     time.Time // when the page was last read

	mu        sync.Mutex // guards the fields below while a command runs
	requests  int
	values    map[string]string // that the scenario has written
	following []reports.Report
	// afterWrite, if set, is called after each write of a command.
	afterWrite func()
}

// newGolden runs a node. When the test ends, the transcript is compared with the file that has the test's name.
func newGolden(t *testing.T, cfg node.Config) *golden {
	t.Helper()
	cfg.Name = "n1"
	n, _ := nodetest.Run(t, cfg)
	// A connection must not outlive the synctest bubble of its command.
	g := &golden{t: t, url: n.URL(), network: &http.Transport{DisableKeepAlives: true}, values: map[string]string{}}
	options := client.Options{Transport: g.network, Timeout: patience}
	if cfg.Access != "" {
		options.Token = client.TokenFile(g.writeToken("admin"))
	}
	var err error
	if g.client, err = client.New([]string{g.url}, options); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.compare)
	return g
}

func (g *golden) compare() {
	file, got := filepath.Join("testdata", "golden", path.Base(g.t.Name())+".txt"), g.normalize(g.transcript.String())
	if os.Getenv("UPDATE_GOLDEN") != "" {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			g.t.Error(err)
		}
		return
	}
	want, err := os.ReadFile(file)
	if diff := udiff.Unified(file, "now", string(want), got); err != nil || diff != "" {
		g.t.Errorf("if this change is intended, run: UPDATE_GOLDEN=1 go test -run TestGolden ./cmd/registry\n%s", diff)
	}
}

// goldenNoise is what differs from run to run. Padding is among it, because it depends on the rest.
var goldenNoise = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`(\d{4}-\d\d-\d\dT)?\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?`), "TIME"},
	{regexp.MustCompile(`\b[A-Z][a-z]{2} \d\d? (\d\d:\d\d|20\d\d)\b`), "TIME"}, // It is from before midnight.
	{regexp.MustCompile(`\b(60|5\d)m\b`), "60m"},
	{regexp.MustCompile(`(?m)\[\d+\]$`), "[INDEX]"},
	{regexp.MustCompile(`"(ttl|\w*[iI]ndex)":\d+`), `"$1":0`},
	{regexp.MustCompile(`(\\"(?:id|run)\\":\\"|/~)[a-z2-7]{10}`), "${1}ID"},
	{regexp.MustCompile(`(?m) +$`), ""},
	{regexp.MustCompile(`  +`), "  "},
}

func (g *golden) normalize(text string) string {
	text = strings.NewReplacer(strings.TrimPrefix(g.url, "http://"), "NODE", operator(), "USER").Replace(text)
	for _, noise := range goldenNoise {
		text = noise.pattern.ReplaceAllString(text, noise.with)
	}
	return strings.TrimSpace(text) + "\n"
}

func (g *golden) note(text string) { fmt.Fprintf(&g.transcript, "# %s\n\n", text) }

func (g *golden) writeToken(token string) string {
	file := filepath.Join(g.t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
		g.t.Fatal(err)
	}
	return file
}

// logIn gives the user a token.
func (g *golden) logIn(token string) {
	g.note("With the token of the role " + token + ".")
	g.tokenFile = g.writeToken(token)
}

// run records commands. Lines of standard error begin with "!".
//
// A command has a clock of its own that starts at the real time and stands still during requests. So a wait times out immediately, and
// never because the machine is slow.
func (g *golden) run(lines ...string) {
	for _, line := range lines {
		env := testEnv(strings.Fields(line), "ROLLCALL_ENDPOINTS="+g.url)
		if g.tokenFile != "" {
			env.args = append(env.args, "--token-file", g.tokenFile)
		}
		env.transport, g.requests = silentWatches{g}, 0
		var got outcome
		now := time.Now()
		synctest.Test(g.t, func(t *testing.T) {
			time.Sleep(time.Until(now))
			got = runCommand(t.Context(), env)
		})
		fmt.Fprintf(&g.transcript, "$ registry %s\n%s", line, got.stdout)
		for line := range strings.Lines(got.stderr) {
			g.transcript.WriteString("! " + line)
		}
		if got.code != 0 && strings.Contains(line, "--min-healthy") { // It has tried again after random pauses.
			fmt.Fprintf(&g.transcript, "[exit %d]\n\n", got.code)
		} else {
			fmt.Fprintf(&g.transcript, "[exit %d, requests: %d]\n\n", got.code, g.requests)
		}
	}
}

// both records commands as text and as JSON.
func (g *golden) both(lines ...string) {
	for _, line := range lines {
		g.run(line, line+" --json")
	}
}

// overview records all listings. A service without a slash is below /services.
func (g *golden) overview(service string) {
	g.both("status", "services", "hosts", "pool "+service, "balancers")
	if !strings.HasPrefix(service, "/") {
		service = "/services/" + service
	}
	g.discover(service)
}

func (g *golden) discover(prefixes ...string) {
	for _, prefix := range prefixes {
		g.get("/v1/sd/prometheus?prefix=" + prefix)
	}
}

// pageAge is how long a node may show the page as it has last read it.
const pageAge = time.Second

// pages records the page of the fleet, and those of some hosts.
func (g *golden) pages(keys ...string) {
	time.Sleep(time.Until(g.looked.Add(pageAge)))
	g.get("/ui")
	for _, key := range keys {
		g.get("/ui/host?key=" + key)
	}
	g.looked = time.Now()
}

func (g *golden) get(target string) {
	r, err := http.NewRequestWithContext(g.t.Context(), http.MethodGet, g.url+target, nil)
	if err != nil {
		g.t.Fatal(err)
	}
	if token, err := os.ReadFile(g.tokenFile); err == nil {
		r.Header.Set("Authorization", "Bearer "+string(token))
	}
	resp, err := g.network.RoundTrip(r)
	if err != nil {
		g.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		g.t.Fatal(err)
	}
	text := strings.Join(strings.Fields(string(body)), " ") + "\n"
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		text = visibleText(graphs.ReplaceAllString(text, ""))
	}
	fmt.Fprintf(&g.transcript, "$ GET %s\n%s[status %d]\n\n", target, text, resp.StatusCode)
}

// graphs depend on when the node has taken its samples.
var graphs = regexp.MustCompile(`<div [^>]*class="graph">.*?</div>`)

// visibleText returns the text of a page, with a line for each block and a bar before each value.
// Warnings begin with (!), outages with (!!).
func visibleText(page string) string {
	var all, lines strings.Builder
	for tokens := html.NewTokenizer(strings.NewReader(page)); tokens.Next() != html.ErrorToken; {
		switch token := tokens.Token(); token.Type {
		case html.TextToken:
			all.WriteString(token.Data)
		case html.StartTagToken:
			all.WriteString(markOf(token))
		default:
		}
	}
	for line := range strings.Lines(all.String()) {
		if line = strings.Join(strings.Fields(line), " "); line != "" && line != "(!!)" { // That one is for scripts to fill.
			lines.WriteString(line + "\n")
		}
	}
	return lines.String()
}

func markOf(tag html.Token) (mark string) {
	switch tag.Data {
	case "dd":
		mark = " | "
	case "p", "dt", "li", "h1", "h2", "form", "summary", "br":
		mark = "\n"
	case "button":
		mark = " "
	case "div":
		mark = strings.Repeat("\n", min(len(tag.Attr), 1)) // A plain one continues its line.
	}
	for _, a := range tag.Attr {
		switch {
		case a.Key != "class":
		case slices.Contains(strings.Fields(a.Val), "outage"):
			mark += "(!!) "
		case slices.Contains(strings.Fields(a.Val), "warn"):
			mark += "(!) "
		}
	}
	return mark
}
