package e2e

import (
	"flag"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"rollcall/internal/base/child/childtest"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

var deployRounds = flag.Int("deploy.rounds", 1, "how often TestRollingDeploy runs the script over two hosts that stop for 3.5 s")

// fenced returns the blocks of a document in a language.
func fenced(t *testing.T, document, language string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile("../../../docs/" + document)
	if err != nil {
		t.Fatal(err)
	}
	for _, found := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, found[1])
	}
	return blocks
}

// workflowScript returns what the CI job of deploy.md runs.
func workflowScript(t *testing.T) string {
	t.Helper()
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	must(t, yaml.Unmarshal([]byte(fenced(t, "deploy.md", "yaml")[0]), &workflow))
	return workflow.Jobs["deploy"].Steps[0].Run
}

// brokenPageError is what check-page prints for a broken release.
const brokenPageError = "The requested URL returned error: 500"

// checkPageScript returns check-page of deploy.md, with fewer retries. Each takes a second.
func checkPageScript(t *testing.T, retries int) string {
	t.Helper()
	return strings.Replace(fenced(t, "deploy.md", "sh")[0], "--retry 30", "--retry "+strconv.Itoa(retries), 1)
}

const (
	// inDeployDir begins a script that uses the files of [writeDeployExamples].
	inDeployDir = "export PATH=$PWD:$PATH HOME=$PWD LC_ALL=C.UTF-8 no_proxy='*'\n"
	runPlaybook = "ansible-playbook -i inventory.ini -c local -e ansible_python_interpreter=/usr/bin/python3 play.yml"
)

// writeDeployExamples writes the examples of rolling-deploy.md and the CI job, for hosts with some addresses. Their ssh runs check-page
// with the host's address. Any other command is a deploy, which the handler gets with the parameters host and downtime.
func writeDeployExamples(t *testing.T, d *nodetest.LbsyncDir, addresses map[string]string, deploy http.HandlerFunc) {
	t.Helper()
	names := slices.Sorted(maps.Keys(addresses))
	scripts := fenced(t, "guides/rolling-deploy.md", "sh")
	for name, text := range map[string]string{
		"deploy-all": scripts[0],
		"pre":        scripts[1],
		"post":       scripts[2],
		"job":        "#!/bin/sh\n" + strings.Replace(workflowScript(t), "vm4 vm5", strings.Join(names, " "), 1),
		"check-page": checkPageScript(t, 0),
		"ssh": `#!/bin/sh
			if [ "$2" = check-page ]; then exec check-page "$(cat "$1.address")"; fi
			curl -fsS "http://` + lbtest.Serve(t, "127.0.0.1:0", deploy) + `/?host=$1&downtime=${DOWNTIME:-200ms}"`,
	} {
		childtest.WriteScript(t, d.File(name), text)
	}
	for name, address := range addresses {
		ip, _, _ := strings.Cut(address, ":")
		d.Write(t, name+".address", address)
		d.Write(t, ip+".address", address)
	}
	d.Write(t, "inventory.ini", "[web]\n"+strings.Join(names, "\n"))
	onHost := regexp.MustCompile("deploy-my-service|check-page")
	d.Write(t, "play.yml", onHost.ReplaceAllString(fenced(t, "guides/rolling-deploy.md", "yaml")[0], "ssh {{ inventory_hostname }} $0"))
}

// runScript runs a shell script in a directory.
func runScript(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s\n%v\n%s", script, err, out)
	}
}

// A deployTarget is a host that a deploy stops and starts.
type deployTarget struct {
	*host
	requests atomic.Int64 // without those of check-page
	deploys  atomic.Int64
	mu       sync.Mutex // held during a deploy
}

func startDeployTarget(t *testing.T, s *site, name, ip string) *deployTarget {
	t.Helper()
	h := &deployTarget{host: startHost(t, testsite.AppOptions{Name: name, IP: ip})}
	h.Handle(func(_ http.ResponseWriter, r *http.Request) {
		if r.Host != "www.example.com" {
			h.requests.Add(1)
		}
		time.Sleep(50 * time.Millisecond)
	}, nil)
	_, err := s.JoinHost(t.Context(), testsite.HostOptions{Name: name, Address: "127.0.0.1:1"}) // Its agent does not run.
	must(t, err)
	s.list(t, h.host)
	s.mustRun(t, "applied", "--healthy", h.Key)
	return h
}

// deploy cuts all connections, and refuses new ones for a time.
func (h *deployTarget) deploy(t *testing.T, downtime time.Duration) {
	t.Helper()
	if !h.mu.TryLock() {
		t.Errorf("two deploys are at %s at the same time", h.Name)
		return
	}
	defer h.mu.Unlock()
	h.set(t, testsite.Dead)
	time.Sleep(downtime)
	h.set(t, testsite.Healthy)
	h.deploys.Add(1)
}

// With each piece of rolling-deploy.md two hosts are stopped and started, and no request fails: alone, beside another deploy, and beside an
// operator. All run with nothing but a deployer's token, and so does the job of deploy.md.
func TestRollingDeploy(t *testing.T) {
	runsLight(t)
	site := startSite(t, testsite.Options{})
	lb := site.addBalancer(t, withHAProxy)
	d := &nodetest.LbsyncDir{Path: t.TempDir()}
	fe1 := startDeployTarget(t, site, "fe1", "127.0.0.2")
	fe2 := startDeployTarget(t, site, "fe2", "127.0.0.3")
	hosts := map[string]*deployTarget{"fe1": fe1, "fe2": fe2}
	addresses := map[string]string{"fe1": fe1.Addr(), "fe2": fe2.Addr()}
	writeDeployExamples(t, d, addresses, func(_ http.ResponseWriter, r *http.Request) {
		downtime, _ := time.ParseDuration(r.FormValue("downtime"))
		if h := hosts[r.FormValue("host")]; h != nil {
			h.deploy(t, downtime) //nolint:contextcheck // The host outlasts this request.
		}
	})
	load := lbtest.StartLoad(t, lb.Port, 100)
	job := inJob(t, site, "web")
	run := func(script string, want1, want2 int64) {
		t.Helper()
		runScript(t, d.Path, job+inDeployDir+script)
		if got1, got2, failures := fe1.deploys.Swap(0), fe2.deploys.Swap(0), load.Failures(); got1 != want1 || got2 != want2 || len(failures) > 0 {
			t.Fatalf("%s\n%d and %d deploys; %d of %d requests have failed: %.2000v", script, got1, got2, len(failures), load.Done(), failures)
		}
	}
	for range *deployRounds {
		run("DOWNTIME=3.5s ./deploy-all fe1 fe2", 1, 1) // HAProxy marks the host DOWN in that time.
	}
	t.Logf("%d rounds: %d requests, %d at fe1, %d at fe2", *deployRounds, load.Done(), fe1.requests.Load(), fe2.requests.Load())
	run(runPlaybook, 1, 1)
	run("./job", 1, 1)
	run("KAMAL_HOSTS=fe1 ./pre; ssh fe1; KAMAL_HOSTS=fe1 ./post", 1, 0)
	run("KAMAL_HOSTS=127.0.0.3 ./pre; ssh fe2; KAMAL_HOSTS=127.0.0.3 ./post", 0, 1)
	run("./deploy-all fe1 fe2 & first=$!; ./deploy-all fe2 fe1; wait $first", 2, 2)

	run(`KAMAL_HOSTS=fe1 ./pre; registry drain /services/web/fe1 --reason "bad disk"`, 0, 0)
	bad, good := fe1.requests.Load(), fe2.requests.Load()
	run("ssh fe1; KAMAL_HOSTS=fe1 ./post; ./deploy-all fe1", 2, 0)
	run("code=0; registry drain 127.0.0.3 --reason deploy --min-healthy 1 --wait 1s || code=$?; test $code = 5", 0, 0)
	lbtest.Eventually(t, time.Minute, "the last host gets requests", func() bool { return fe2.requests.Load() > good+50 })
	if n := fe1.requests.Load() - bad; n > 0 {
		t.Errorf("the host with the bad disk got %d requests", n)
	}
	run("registry undrain 127.0.0.2 --wait 1m", 0, 0)
	lbtest.Eventually(t, time.Minute, "the repaired host gets requests", func() bool { return fe1.requests.Load() > bad })
	if failures := load.Stop(); len(failures) > 0 {
		t.Errorf("%.2000q", failures)
	}
}
