package docs_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"unicode"
)

// documents are the paths of all Markdown files of the repository, from here.
func documents(t *testing.T) (paths []string) {
	t.Helper()
	for _, pattern := range []string{"../*.md", "*.md", "*/*.md", "../charts/*.md", "../charts/*/*.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, found...)
	}
	return paths
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var (
	fence   = regexp.MustCompile("(?ms)^```.*?^```$")
	heading = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	idTag   = regexp.MustCompile(`<a id="([^"]+)">`)
	link    = regexp.MustCompile(`\]\(([^()\s]+)\)`)
)

// anchor is what GitHub makes of a heading: small letters, digits, hyphens and underscores, and hyphens for spaces.
func anchor(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case unicode.IsLetter(r), unicode.IsDigit(r), r == '-', r == '_':
			return unicode.ToLower(r)
		}
		return -1
	}, link.ReplaceAllString(heading, "]"))
}

// anchors are those of a document; of equal headings the later ones have a number.
func anchors(text string) map[string]bool {
	found, count := map[string]bool{}, map[string]int{}
	for _, h := range heading.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
		a := anchor(h[1])
		if n := count[a]; n > 0 {
			found[a+"-"+strconv.Itoa(n)] = true
		} else {
			found[a] = true
		}
		count[a]++
	}
	for _, id := range idTag.FindAllStringSubmatch(text, -1) {
		found[id[1]] = true
	}
	return found
}

func TestAnchor(t *testing.T) {
	t.Parallel()
	for heading, want := range map[string]string{
		"Upgrade, replace, remove":         "upgrade-replace-remove",
		"Waiting: `registry applied`":      "waiting-registry-applied",
		"Not ready: /readyz says …":        "not-ready-readyz-says-",
		"A [link](to.md) and_more — 2 [x]": "a-link-and_more--2-x",
	} {
		if got := anchor(heading); got != want {
			t.Errorf("%q: %q, want %q", heading, got, want)
		}
	}
	found := anchors("# A\n## B b\n```sh\n# no heading\n```\n## B b\n")
	if len(found) != 3 || !found["a"] || !found["b-b"] || !found["b-b-1"] {
		t.Errorf("%v", found)
	}
}

// Every link to a file or a heading of the repository leads somewhere.
func TestLinks(t *testing.T) {
	t.Parallel()
	links, known := 0, map[string]map[string]bool{}
	anchorsOf := func(path string) map[string]bool {
		if known[path] == nil {
			known[path] = anchors(read(t, path))
		}
		return known[path]
	}
	for _, path := range documents(t) {
		text := read(t, path)
		for _, l := range link.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
			target, at, _ := strings.Cut(l[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			links++
			to := path
			if target != "" {
				to = filepath.Join(filepath.Dir(path), target)
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s: %s leads nowhere", path, l[1])
			} else if filepath.Ext(to) == ".md" && hasMoved(t, to) {
				t.Errorf("%s: %s has moved", path, l[1])
			} else if at != "" && !anchorsOf(to)[at] {
				t.Errorf("%s: %s has no heading of that name", path, l[1])
			}
		}
	}
	if links < 100 {
		t.Errorf("only %d links found", links)
	}
}

// releasedLinks are in the help, errors and generated files of the releases, whose users read this manual.
const releasedLinks = `docs/access-yaml.md docs/access.md docs/alerts.md docs/alerts.md#rollcallagentcannotregister
	docs/alerts.md#rollcallagentmisconfigured docs/alerts.md#rollcallagentsourceunreachable docs/alerts.md#rollcallauditlineslost
	docs/alerts.md#rollcallbalancerdown docs/alerts.md#rollcallbalancersilent docs/alerts.md#rollcallcertificateexpired
	docs/alerts.md#rollcallcertificateexpires docs/alerts.md#rollcallclockahead docs/alerts.md#rollcallcredentialsrefused
	docs/alerts.md#rollcalldiskfailing docs/alerts.md#rollcalldown docs/alerts.md#rollcallentriesdropped
	docs/alerts.md#rollcallfilesnearlimit docs/alerts.md#rollcallforwardedheartbeatspending docs/alerts.md#rollcallgoroutinesleak
	docs/alerts.md#rollcallgossipkeysunusable docs/alerts.md#rollcallheartbeatsrefused docs/alerts.md#rollcallhostslost
	docs/alerts.md#rollcallissuerkeysexpire docs/alerts.md#rollcalllbsynccertificateexpires docs/alerts.md#rollcalllbsyncconfigrefused
	docs/alerts.md#rollcalllbsyncdown docs/alerts.md#rollcalllbsyncentriesrejected docs/alerts.md#rollcalllbsyncholdspool
	docs/alerts.md#rollcalllbsynchostsfail docs/alerts.md#rollcalllbsynchttpscertificateexpires docs/alerts.md#rollcalllbsyncnoregistry
	docs/alerts.md#rollcalllbsyncnosecondsite docs/alerts.md#rollcalllbsyncoutofdate docs/alerts.md#rollcalllbsyncpoolempty
	docs/alerts.md#rollcalllbsyncreloadsfail docs/alerts.md#rollcalllbsyncreportsfail docs/alerts.md#rollcalllbsyncrequestsfail
	docs/alerts.md#rollcalllbsyncroutesnotapplied docs/alerts.md#rollcalllbsyncslow docs/alerts.md#rollcalllbsynctlsfilesunusable
	docs/alerts.md#rollcallleasesorphaned docs/alerts.md#rollcalllimitreached docs/alerts.md#rollcallmembersmissing
	docs/alerts.md#rollcallmemorynearlimit docs/alerts.md#rollcallnodedown docs/alerts.md#rollcallnodenotready
	docs/alerts.md#rollcallnodesdiffer docs/alerts.md#rollcallnodeslow docs/alerts.md#rollcalloutage docs/alerts.md#rollcallpacketslost
	docs/alerts.md#rollcallproblem docs/alerts.md#rollcallqueueunreachable docs/alerts.md#rollcallremovalspileup
	docs/alerts.md#rollcallreplicationfaults docs/alerts.md#rollcallreplicationlags docs/alerts.md#rollcallreplicationsilent
	docs/alerts.md#rollcallrulesunusable docs/alerts.md#rollcallstrangers docs/alerts.md#rollcalltlsfilesunusable
	docs/alerts.md#rollcalltokenexpires docs/alerts.md#rollcallwatcherslost docs/api.md docs/autoscaling.md docs/backup.md docs/by-hand.md
	docs/cloud-hooks.md docs/cluster.md docs/configuration.md docs/deploy.md docs/docker.md docs/feeds.md docs/hosts.md docs/https.md
	docs/install.md docs/kubernetes-pods.md docs/kubernetes.md docs/kubernetes.md#a-release-without-a-ca docs/lbsync-yaml.md
	docs/lbsync-yaml.md#values docs/lbsync.md docs/limits.md docs/metrics.md docs/network.md docs/network.md#several-networks
	docs/quickstart.md docs/recipes.md docs/replication.md docs/rolling-deploy.md docs/route-rules.md docs/routes.md docs/routes.md#limits
	docs/routes.md#turn-routes-on docs/services.md docs/services.md#what-wins docs/status.md docs/troubleshooting.md docs/upgrade.md
	docs/cluster.md#a-revoked-node-runs docs/hosts.md#one-machine-with-all-roles docs/lbsync.md#the-visitors-address docs/lbsync.md#values
	docs/lbsync.md#your-own-rules docs/limits.md#roles docs/tls.md#renew-the-ca docs/troubleshooting.md#a-host-was-cloned
	docs/troubleshooting.md#rename-a-host`

// Each page and heading that a program names exists.
func TestLinksOfPrograms(t *testing.T) {
	t.Parallel()
	said := strings.Join(append(literals(t), releasedLinks), "\n")
	for _, l := range regexp.MustCompile(`docs/([a-z/-]+\.md)(?:#([a-z0-9-]+))?`).FindAllStringSubmatch(said, -1) {
		if text := read(t, l[1]); l[2] != "" && !anchors(text)[l[2]] {
			t.Errorf("%s has no heading of that name", l[0])
		}
	}
}

// hasMoved reports whether a page only leads on, because a released program prints its path.
func hasMoved(t *testing.T, path string) bool {
	t.Helper()
	return strings.HasPrefix(read(t, path), "Moved to ")
}

// Every page is one link from the index.
func TestIndexListsAllPages(t *testing.T) {
	t.Parallel()
	index := read(t, "README.md")
	for _, path := range documents(t) {
		isPage := !strings.HasPrefix(path, "../") && path != "README.md" && !hasMoved(t, path)
		if isPage && !strings.Contains(index, "("+path+")") {
			t.Errorf("the index has no link to %s", path)
		}
	}
}

// One table maps the released commits to versions, and its first row is the chart's version, which the packages get too.
func TestReleasesHaveNumbers(t *testing.T) {
	t.Parallel()
	const releases = "reference/releases.md"
	table := read(t, releases)
	commits := regexp.MustCompile("\\| `([0-9a-f]{7})[0-9a-f]?` \\|").FindAllStringSubmatch(table, -1)
	if len(commits) < 6 {
		t.Fatalf("only %d commits found", len(commits))
	}
	for _, path := range documents(t) {
		for _, commit := range commits {
			if path != releases && strings.Contains(read(t, path), commit[1]) {
				t.Errorf("%s names the commit %s, and not its version", path, commit[1])
			}
		}
	}
	version := regexp.MustCompile(`appVersion: "(.+)"`).FindStringSubmatch(read(t, "../charts/rollcall/Chart.yaml"))[1]
	if !strings.Contains(table, "| "+version+" | this one |") {
		t.Errorf("%s does not have %s as this release", releases, version)
	}
	for _, path := range []string{"install.md", "upgrade.md"} {
		if !strings.Contains(read(t, path), "rollcall_"+version+"_amd64.deb") {
			t.Errorf("%s does not install version %s", path, version)
		}
	}
}

// literals returns all strings in the source of the programs, without the tests.
func literals(t *testing.T) (all []string) {
	t.Helper()
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if name := d.Name(); name != ".." && (strings.HasPrefix(name, ".") || name == "bench" || strings.HasSuffix(name, "test")) {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
				if s, err := strconv.Unquote(lit.Value); err == nil {
					all = append(all, s)
				}
			}
			return true
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// quotes are texts of the programs in documents: `"a part of a text"`, and msg and message of JSON.
var quotes = []*regexp.Regexp{
	regexp.MustCompile("`\"([^`\"]+)\"`"),
	regexp.MustCompile(`"msg":"([^"]+)"`),
	regexp.MustCompile(`"message":"([^"]+)"`),
}

// span is code in a line.
var span = regexp.MustCompile("`([^`]+)`")

// tableIn returns the first cells of the tables below a heading.
func tableIn(t *testing.T, path, heading string) (cells []string) {
	t.Helper()
	_, text, found := strings.Cut(read(t, path), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", path, heading)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	for line := range strings.Lines(text) {
		if cell, isRow := strings.CutPrefix(line, "| "); isRow {
			cell, _, _ = strings.Cut(cell, " |")
			cells = append(cells, cell)
		}
	}
	return cells
}

// The log lines that documents explain are those of the programs.
func TestLogLines(t *testing.T) {
	t.Parallel()
	source, lines := strings.Join(literals(t), "\x00"), 0
	for path, heading := range map[string]string{"reference/messages.md": "What log lines mean", "reference/tls.md": "What to watch"} {
		for _, cell := range tableIn(t, path, heading) {
			for _, s := range span.FindAllStringSubmatch(cell, -1) {
				if text := strings.TrimSuffix(s[1], "…"); !strings.Contains(text, "rollcall_") {
					lines++
					if !strings.Contains(source, text) {
						t.Errorf("%s: no program says %q", path, text)
					}
				}
			}
		}
	}
	if lines < 10 {
		t.Errorf("only %d lines found", lines)
	}
}

// What troubleshooting.md and messages.md quote is what the programs say.
func TestQuotes(t *testing.T) {
	t.Parallel()
	text := read(t, "troubleshooting.md") + read(t, "reference/messages.md")
	quoted := 0
	source := strings.Join(literals(t), "\x00")
	for _, q := range quotes {
		for _, found := range q.FindAllStringSubmatch(text, -1) {
			quoted++
			if !strings.Contains(source, found[1]) {
				t.Errorf("no program says %q", found[1])
			}
		}
	}
	if quoted < 30 {
		t.Errorf("only %d texts found", quoted)
	}
}

// Released manuals tell users to copy docs/systemd/* from a checkout.
func TestReleasedPathOfUnits(t *testing.T) {
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS("systemd")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{
		"registry.yaml", "rollcall.sysusers", "rollcall-host.service", "rollcall-lbsync.service", "rollcall-registry.service", "rollcall-https",
		"rollcall-https-renew.service", "rollcall-https-renew.timer", "rollcall-https-sync.service", "rollcall-https-sync.timer",
	} {
		if read(t, filepath.Join(copied, name)) != read(t, filepath.Join("../packaging/systemd", name)) {
			t.Errorf("docs/systemd/%s differs from the file in packaging/systemd", name)
		}
	}
}
