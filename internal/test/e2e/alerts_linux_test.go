package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// alertTimeout is more than any fault takes to show on a busy machine.
const alertTimeout = 90 * time.Second

var siteAlerts = flag.String("site.alerts", "../../../charts/rollcall/files/alerts.yaml", "`path` of the rules for Prometheus")

// A monitor is a real Prometheus with the shipped rules. Only their durations are shorter.
type monitor struct {
	t    *testing.T
	base string
}

// startMonitor returns when Prometheus has scraped all targets, which are addresses by job.
func startMonitor(t *testing.T, jobs map[string][]string) *monitor {
	t.Helper()
	return startMonitorWith(t, "{scrape_interval: 1s, evaluation_interval: 500ms}", "", jobs)
}

// startMonitorWith also takes the global settings, and the path of the CA if the nodes serve HTTPS.
func startMonitorWith(t *testing.T, global, ca string, jobs map[string][]string) *monitor {
	t.Helper()
	rules, err := os.ReadFile(*siteAlerts)
	if err != nil {
		t.Fatal(err)
	}
	for pattern, short := range map[string]string{`for: \w+`: "for: 1s", `\[\d+m\]`: "[5s]", `\[\d+m:\w+\]`: "[5s:1s]"} {
		rules = regexp.MustCompile(pattern).ReplaceAll(rules, []byte(short))
	}
	dir := t.TempDir()
	count := 0
	config := []byte("global: " + global + "\nrule_files: [rules.yaml]\nscrape_configs:\n")
	for job, targets := range jobs {
		config = fmt.Appendf(config, "  - job_name: %s\n    static_configs: [{targets: ['%s']}]\n", job, strings.Join(targets, "','"))
		if job == "rollcall" && ca != "" {
			config = fmt.Appendf(config, "    scheme: https\n    tls_config: {ca_file: %q}\n", ca)
		}
		count += len(targets)
	}
	putFile(t, filepath.Join(dir, "rules.yaml"), string(rules))
	m := startPrometheus(t, dir, string(config))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("alerts:", textAt(m.base+"/api/v1/query?query=ALERTS"))
		}
	})
	m.await(fmt.Sprintf("sum(up) == %d", count))
	return m
}

// startPrometheus keeps its configuration and its data in a directory.
func startPrometheus(t *testing.T, dir, config string) *monitor {
	t.Helper()
	address := nodetest.FreeAddress(t)
	nodetest.NewProcess(t, &lbtest.Log{}, []string{}, lbtest.Program(t, "prometheus"), "--web.listen-address="+address,
		"--config.file="+putFile(t, filepath.Join(dir, "prometheus.yml"), config), "--storage.tsdb.path="+dir).Run(t)
	return &monitor{t, "http://" + address}
}

// await waits until a query has a result.
func (m *monitor) await(query string) {
	m.t.Helper()
	m.t.Logf("%s after %v", query, pollSlowly(m.t, alertTimeout, query, func() bool { return m.has(query) }))
}

func (m *monitor) has(query string) bool {
	var answer struct{ Data struct{ Result []any } }
	err := json.Unmarshal([]byte(textAt(m.base+"/api/v1/query?query="+url.QueryEscape(query))), &answer)
	return err == nil && len(answer.Data.Result) > 0
}

// fires waits until alerts fire.
func (m *monitor) fires(alerts ...string) {
	m.t.Helper()
	for _, name := range alerts {
		m.await(`ALERTS{alertstate="firing",alertname="` + name + `"}`)
	}
}

// firesWhile repeats a cause until the alert on its counter fires.
func (m *monitor) firesWhile(alert string, every time.Duration, cause func()) {
	m.t.Helper()
	var latest time.Time
	pollSlowly(m.t, alertTimeout, alert, func() bool {
		if time.Since(latest) >= every {
			cause()
			latest = time.Now()
		}
		return m.has(`ALERTS{alertstate="firing",alertname="` + alert + `"}`)
	})
}

// quiet waits until alerts are not even pending.
func (m *monitor) quiet(alerts ...string) {
	m.t.Helper()
	m.await(`absent(ALERTS{alertname=~"` + strings.Join(alerts, "|") + `"})`)
}

// textAt returns the body at a URL, or the error.
func textAt(url string) string {
	resp, err := (&http.Client{Timeout: 5 * time.Second}).Get(url)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	var text strings.Builder
	_, _ = io.Copy(&text, resp.Body) // A part does not match.
	return text.String()
}

func awaitText(t *testing.T, url, want string) {
	t.Helper()
	pollSlowly(t, alertTimeout, url+" has "+want, func() bool { return strings.Contains(textAt(url), want) })
}

func putFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := atomicfile.WriteBytes(path, []byte(text)); err != nil {
		t.Fatal(err)
	}
	return path
}

func addressOfNode(p *nodetest.Process) string { return strings.TrimPrefix(p.Base, "http://") }

// startAgent runs a command with a metrics port, and returns its address.
func startAgent(t *testing.T, vars []string, args ...string) (p *nodetest.Process, address string) {
	t.Helper()
	address = nodetest.FreeAddress(t)
	p = nodetest.NewProcess(t, &lbtest.Log{}, append(vars, "PATH="+os.Getenv("PATH")), append(append([]string{"registry"}, args...), "--metrics-listen", address)...)
	p.Run(t)
	return p, address
}

// Each fault is caused for real. It must show in the status of its process and fire its alert, and both must end with it.
func TestAlerts(t *testing.T) {
	runsIdle(t)
	var group sync.WaitGroup // They mostly wait, so all run together.
	group.Go(func() { t.Run("DeletedDirectory", testAlertDeletedDirectory) })
	group.Go(func() { t.Run("RefusedToken", testAlertRefusedToken) })
	group.Go(func() { t.Run("Sources", testAlertSources) })
	group.Go(func() { t.Run("Files", testAlertFiles) })
	group.Go(func() { t.Run("IdleClients", testAlertIdleClients) })
	group.Go(func() { t.Run("LargePackets", testAlertLargePackets) })
	group.Go(func() { t.Run("Lbsync", testAlertLbsync) })
	group.Wait()
}

func TestAlertOfFullDisk(t *testing.T) {
	runsLight(t)
	if !lbtest.PrivateMounts(t) {
		return
	}
	disk, systemd := filepath.Join(t.TempDir(), "disk"), nodetest.NewSystemd(t)
	lbtest.SmallDisk(t, disk)
	n := nodetest.StartProcess(t, []string{systemd.Env(), "WATCHDOG_USEC=1000000"}, nodetest.AnyPort, "--data-dir", filepath.Join(disk, "a"))
	status := followStatus(t, systemd)
	m := startMonitor(t, map[string][]string{"rollcall": {addressOfNode(n)}})
	m.await("rollcall_ready == 1")
	free := lbtest.Fill(t, disk)
	fillJournal(t, n.Base+"/v2/keys")
	m.fires("RollcallDiskFailing", "RollcallNodeNotReady") // Nobody asks /readyz.
	status("not ready: disk: .*no space left")
	free()
	m.quiet("RollcallDiskFailing", "RollcallNodeNotReady")
	status("watching$")
}

// followStatus returns a function that waits until the latest status for systemd matches a pattern.
func followStatus(t *testing.T, systemd *nodetest.Systemd) func(pattern string) {
	t.Helper()
	latest := systemd.Follow()
	return func(pattern string) {
		t.Helper()
		pollSlowly(t, alertTimeout, "the status matches "+pattern, func() bool { return regexp.MustCompile(pattern).MatchString(latest()) })
		t.Log(latest())
	}
}

func testAlertDeletedDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	n := nodetest.StartProcess(t, nil, nodetest.AnyPort, "--data-dir", dir)
	n.Fails = true
	nodetest.SetOK(t, n.Base+"/v2/keys/before", "value=kept")
	m := startMonitor(t, map[string][]string{"rollcall": {addressOfNode(n)}})
	if err := os.Rename(dir, dir+".deleted"); err != nil { // RemoveAll would race with the node's new files.
		t.Fatal(err)
	}
	if got := nodetest.Answer(t, http.MethodPut, n.Base+"/v2/keys/after", "value=1"); !strings.Contains(got, `"errorCode":300`) {
		t.Errorf("a write that a restart would lose: %s", got)
	}
	m.fires("RollcallDiskFailing")
	awaitText(t, n.Base+"/readyz", "was deleted, moved or replaced")
	nodetest.SetOK(t, n.Base+"/v2/keys/web/a", "value=127.0.0.2:80&ttl=60")

	backup := filepath.Join(t.TempDir(), "backup")
	if err := nodetest.Command(t, "backup", "--endpoints", n.Base, backup); err != nil {
		t.Fatal(err)
	}
	n.Stop(t, syscall.SIGTERM)
	if err := nodetest.Command(t, "restore", "--data-dir", dir, backup); err != nil {
		t.Fatal(err)
	}
	awaitText(t, nodetest.StartProcess(t, nil, nodetest.AnyPort, "--data-dir", dir).Base+"/v2/keys/before", "kept")
}

// adminRules are rules with one token.
func adminRules(token string) string {
	return fmt.Sprintf("tokens: {ops: \"%x\"}\nrules: [{role: admin, token: ops}]\n", sha256.Sum256([]byte(token)))
}

func testAlertRefusedToken(t *testing.T) {
	dir, services, systemd, token := t.TempDir(), t.TempDir(), nodetest.NewSystemd(t), strings.Repeat("a", 64)
	rules := putFile(t, filepath.Join(dir, "access.yaml"), adminRules(token))
	n := nodetest.StartProcess(t, nil, nodetest.AnyPort, "--access", rules)
	putFile(t, filepath.Join(services, "a.yaml"), "key: /web/a\nvalue: 127.0.0.2:80\n")
	putFile(t, filepath.Join(services, "b.yaml"), "key: /web/b\nvalue: 127.0.0.2:81\n")
	_, agent := startAgent(t, []string{systemd.Env(), "WATCHDOG_USEC=1000000"}, "register", "--endpoints", n.Base, "--dir", services, "--ttl=3s",
		"--token-file", putFile(t, filepath.Join(dir, "token"), token))
	status := followStatus(t, systemd)
	m := startMonitor(t, map[string][]string{"rollcall": {addressOfNode(n)}, "rollcall-agent": {agent}})
	status("^2 of 2 services are registered$")
	m.quiet("RollcallAgent.*", "RollcallCredentialsRefused")

	putFile(t, rules, adminRules("another"))
	m.fires("RollcallAgentCannotRegister", "RollcallCredentialsRefused")
	status("^0 of 2 services are registered; register /web/a: 110: ")
	awaitText(t, "http://"+agent+"/status", "register /web/b: 110: ")

	putFile(t, rules, adminRules(token))
	status("^2 of 2 services are registered$")
	m.quiet("RollcallAgent.*", "RollcallCredentialsRefused")
}

func testAlertSources(t *testing.T) {
	var queueWorks atomic.Bool
	sqs := "http://" + lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(100 * time.Millisecond) // A long poll.
		if !queueWorks.Load() {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, "{}")
	})
	aws := []string{"AWS_ENDPOINT_URL=" + sqs, "AWS_REGION=eu-west-1", "AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b", "AWS_EC2_METADATA_DISABLED=true"}
	n, list := nodetest.StartProcess(t, aws, nodetest.AnyPort, "--hooks-queue", sqs+"/1/hooks"), filepath.Join(t.TempDir(), "list")
	_, command := startAgent(t, nil, "hooks", "--endpoints", n.Base, "--service=web", "--port=80", "--command=cat "+list)
	_, queue := startAgent(t, aws, "hooks", "--endpoints", n.Base, "--queue", sqs+"/1/hooks")
	_, docker := startAgent(t, []string{"DOCKER_HOST=unix://" + list + ".sock"}, "register", "--endpoints", n.Base, "--docker")
	_, alone := startAgent(t, nil, "hooks", "--endpoints", nodetest.FreeAddress(t), "--service=web", "--port=80", "--command=echo a 127.0.0.2")
	m := startMonitor(t, map[string][]string{"rollcall": {addressOfNode(n)}, "rollcall-agent": {command, queue, docker, alone}})
	m.await(`count(ALERTS{alertstate="firing",alertname="RollcallAgentSourceUnreachable"}) == 3`)
	m.fires("RollcallQueueUnreachable", "RollcallAgentCannotRegister")
	for address, want := range map[string]string{command: "source group command: ", queue: "source queue: ", docker: "source Docker: ", alone: "no registry node answers"} {
		awaitText(t, "http://"+address+"/status", want)
	}
	awaitText(t, n.Base+"/readyz?verbose", "[!]hooks: ")

	putFile(t, list, "a 127.0.0.2\n")
	queueWorks.Store(true)
	m.quiet("RollcallQueueUnreachable")
	m.await(`count(ALERTS{alertname="RollcallAgentSourceUnreachable"}) == 1`) // Docker
}

// Files that cannot be used leave a node ready.
func testAlertFiles(t *testing.T) {
	const key = "MDEyMzQ1Njc4OWFiY2RlZg==\n"
	dir := t.TempDir()
	keys := putFile(t, filepath.Join(t.TempDir(), "keys"), key)
	n := nodetest.StartProcess(t, nil, nodetest.AnyPort, "--gossip-listen=127.0.0.1:0", "--gossip-key-file", keys, "--audit-log=/dev/full")
	putFile(t, filepath.Join(dir, "a.yaml"), "key: /web/a\nvalue: 127.0.0.2:80\n")
	putFile(t, filepath.Join(dir, "b.yaml"), "kye: /web/b\n")
	p, agent := startAgent(t, nil, "register", "--endpoints", n.Base, "--dir", dir)
	m := startMonitor(t, map[string][]string{"rollcall": {addressOfNode(n)}, "rollcall-agent": {agent}})
	putFile(t, keys, "no key\n")
	n.WaitReady(t)
	m.firesWhile("RollcallAuditLinesLost", time.Second, func() { nodetest.SetOK(t, n.Base+"/v2/keys/a", "value=1") })
	m.fires("RollcallAgentMisconfigured", "RollcallGossipKeysUnusable")
	m.await(`increase(rollcall_gossip_key_failures_total[6s]) == 0 and rollcall_gossip_key_failures_total offset 7s > 0`)
	m.fires("RollcallGossipKeysUnusable") // It lasts longer than the counter's increase.
	awaitText(t, "http://"+agent+"/status", "b.yaml")
	awaitText(t, n.Base+"/readyz?verbose", "[!]gossip: failed to reload the key file; see the log\n[!]audit: failed to write the audit log\nok\n")

	putFile(t, keys, key)
	putFile(t, filepath.Join(dir, "b.yaml"), "key: /web/b\nvalue: 127.0.0.2:81\n")
	p.Hangup(t)
	m.quiet("RollcallAgentMisconfigured", "RollcallGossipKeysUnusable")
}

// Idle clients on all ports leave file descriptors for gossip.
func testAlertIdleClients(t *testing.T) {
	const files = 256
	seed, address, status := nodetest.FreeAddress(t), nodetest.FreeAddress(t), nodetest.FreeAddress(t)
	other := nodetest.StartProcess(t, nil, nodetest.AnyPort, "--name=b", "--gossip-listen", seed)
	config := lbsyncFile(t, "listen: "+status+"\nservices: {web: {prefix: /web}}\n")
	n := nodetest.NewProcess(t, &lbtest.Log{}, nil, "sh", "-c", fmt.Sprintf(`ulimit -n %d && exec registry "$@"`, files), "sh",
		"serve", "--name=a", "--listen", address, "--gossip-listen=127.0.0.1:0", "--join", seed, "--lbsync", config)
	n.Run(t)
	m := startMonitor(t, map[string][]string{"rollcall": {address}})
	m.await("rollcall_ready == 1")
	awaitText(t, "http://"+status+"/livez", "ok")
	m.firesWhile("RollcallLimitReached", 8*time.Second, func() { // A silent connection is closed after ten seconds.
		for range files {
			for _, port := range []string{address, status} {
				c, err := net.Dial("tcp", port)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { c.Close() })
			}
		}
		nodetest.SetOK(t, other.Base+"/v2/keys/b", "value=1")
	})
	awaitText(t, "http://"+address+"/v2/keys/b", `"value":"1"`)
	if lines := n.Log.Lines("too many open files"); len(lines) > 0 {
		t.Errorf("the node ran out of file descriptors: %s", lines[0])
	}
}

// A link that drops packets above 1,400 bytes carries everything. One that drops smaller ones is reported, and the nodes stay ready.
func testAlertLargePackets(t *testing.T) {
	l := newLab(t)
	n1, n2 := l.addNode(1, "n1"), l.addNode(2, "n2")
	for _, n := range l.nodes {
		l.ip("-n", n.ns, "link", "set", "eth0", "gso_max_segs", "1") // Packets as on a wire.
		n.start()
	}
	m := startMonitor(t, map[string][]string{"rollcall": {n1.addr + ":4001", n2.addr + ":4001"}})
	n2.waitMembers(alertTimeout, "n1", "n2")
	m.await("sum(rollcall_ready) == 2")
	change := func(letter string, largest int) (value string) {
		n2.drop(fmt.Sprintf("ip saddr %s meta length > %d", n1.addr, largest))
		value = strings.Repeat(letter, 100_000)
		if _, err := l.write(n1, labPatience, http.MethodPut, "/large", "value="+value); err != nil {
			t.Fatal(err)
		}
		return value
	}
	awaitValue := func(value string) {
		pollSlowly(t, alertTimeout, "the large value arrives", func() bool {
			a, err := l.ask(n2, labPatience, http.MethodGet, "/v2/keys/large", "")
			return err == nil && strings.Contains(string(a.body), value)
		})
	}
	awaitValue(change("a", 1400))
	awaitValue(change("b", 1280))

	value := change("c", 1000)
	m.fires("RollcallReplicationLags")
	a, err := l.ask(n2, labPatience, http.MethodGet, "/readyz?verbose", "")
	if err != nil || a.status != http.StatusOK || !strings.Contains(string(a.body), `[!]replication: no complete response from "n1"`) {
		t.Errorf("readyz: %d %s, %v", a.status, a.body, err)
	}
	n2.dropNothing()
	awaitValue(value)
	m.quiet("RollcallReplicationLags")
}

// lbsyncFile writes an lbsync.yaml for the service web and a balancer that accepts everything.
func lbsyncFile(t *testing.T, settings string) string {
	t.Helper()
	dir := t.TempDir()
	return putFile(t, filepath.Join(dir, "lbsync.yaml"), settings+fmt.Sprintf(
		`haproxy: [{config: %s/pools.cfg, services: [web], check: ["true", "{file}"], reload: ["true"]}]`, dir))
}

// The second site does not answer, and lbsync's name is not that of its token, so its reports are refused.
func testAlertLbsync(t *testing.T) {
	dir, token, status, remote := t.TempDir(), strings.Repeat("a", 64), nodetest.FreeAddress(t), nodetest.FreeAddress(t)
	rules := putFile(t, filepath.Join(dir, "access.yaml"), adminRules(token))
	n := nodetest.StartProcess(t, nil, nodetest.AnyPort, "--access", rules)
	nodetest.SetOK(t, "http://ops:"+token+"@"+addressOfNode(n)+"/v2/keys/web/a", "value=127.0.0.2:80")
	systemd := nodetest.NewSystemd(t)
	line := followStatus(t, systemd)
	nodetest.StartLbsync(t, lbsyncFile(t, fmt.Sprintf(
		"endpoints: [%s]\nname: lb1\ntoken_file: %s\nlisten: %s\nservices: {web: {prefix: /web, remote: {endpoints: ['http://%s']}}}\n",
		n.Base, putFile(t, filepath.Join(dir, "token"), token), status, remote)), systemd.Env(), "WATCHDOG_USEC=1000000")
	m := startMonitor(t, map[string][]string{"rollcall": {addressOfNode(n)}, "rollcall-lbsync": {status}})
	alerts := []string{"RollcallLbsyncNoSecondSite", "RollcallLbsyncReportsFail", "RollcallCredentialsRefused"}
	putFile(t, rules, strings.Replace(adminRules(token), "admin", "balancer", 1))
	m.fires(alerts...)
	awaitText(t, "http://"+status+"/status", `"report_error"`)
	line("failed to publish reports, remote site unreachable")
	nodetest.StartProcess(t, nil, "--listen", remote)
	putFile(t, rules, adminRules(token))
	m.quiet(alerts...)
}
