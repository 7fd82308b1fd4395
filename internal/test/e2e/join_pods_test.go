//go:build linux

package e2e

import (
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/base/whereami"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/security/enroll"
	"rollcall/internal/test/testenv"
)

// A hooksPod runs "registry hooks" in a Kubernetes cluster of its own. That has the Services web and db, with one pod between them,
// and another that has the name of a joined host.
type hooksPod struct {
	*rootDir
	backend atomic.Pointer[string] // the name of that pod
}

func (p *hooksPod) setBackend(name string) { p.backend.Store(&name) }

// ServeHTTP is the API. A watch ends immediately, so that a listing follows.
func (p *hooksPod) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	slice := func(service string) string {
		return fmt.Sprintf(`{"metadata":{"name":%q,"namespace":"shop","labels":{"rollcall.service":%[1]q}},
			"ports":[{"protocol":"TCP","port":8080}],"endpoints":[{"targetRef":{"name":"a-host"},"addresses":["127.0.0.3"]},
			{"targetRef":{"name":%q},"addresses":["127.0.0.2"]}]}`, service, *p.backend.Load())
	}
	switch {
	case strings.Contains(r.URL.Path, "/pods/"):
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, `{"reason":"NotFound","details":{"kind":"pods","name":%q}}`, path.Base(r.URL.Path))
	case r.FormValue("watch") == "":
		fmt.Fprintf(w, `{"items":[%s,%s]}`, slice("web"), slice("db"))
	}
}

// joinPod does what the chart's init container does.
func joinPod(t *testing.T, name, command string) *hooksPod {
	t.Helper()
	testenv.Root(t)
	p := &hooksPod{rootDir: newRootDir(t, name)}
	p.setBackend(name + "-0")
	api := httptest.NewTLSServer(p)
	t.Cleanup(api.Close)
	host, port, _ := net.SplitHostPort(api.Listener.Addr().String())
	p.env = []string{
		"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port, "ROLLCALL_CLIENT_CONFIG=" + p.path("etc/rollcall/client.yaml"),
	}
	const account = "var/run/secrets/kubernetes.io/serviceaccount/"
	p.write(account+"ca.crt", "# "+name+"\n"+string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: api.Certificate().Raw})))
	p.write(account+"namespace", "shop")
	p.write(account+"token", "t")
	p.write("var/log/hooks", "")
	p.run(command + " --no-start")
	return p
}

func (p *hooksPod) start(flags string) {
	p.t.Helper()
	cmd := exec.Command("unshare", "--mount", "sh", "-c", "mount -n --bind var/run /var/run && exec registry hooks "+flags+" 2>var/log/hooks")
	cmd.Dir = p.root
	cmd.Env = append(os.Environ(), p.env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(p.t, cmd.Start())
	go func() { _ = cmd.Wait() }()
	p.write("run/hooks.pid", strconv.Itoa(cmd.Process.Pid))
}

func (p *hooksPod) awaitLog(want string) {
	p.t.Helper()
	pollSlowly(p.t, 30*time.Second, p.name+" logs "+want, func() bool { return strings.Contains(p.read("var/log/hooks"), want) })
}

func (p *hooksPod) get(route string) string {
	p.t.Helper()
	resp, err := http.Get("http://" + p.address + route)
	must(p.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(p.t, err)
	return string(body)
}

// The syncs of two clusters share a token. One outlasts the token, its first certificate and the node that it has joined.
func TestJoinedSync(t *testing.T) {
	runsIdle(t)
	first := newRootDir(t, "n1")
	first.env = []string{"ROLLCALL_CERT_LIFETIME=15s"}
	first.run("init")
	newRootDir(t, "a-host.shop").run(first.invite("--role host --service web").Command + " --no-start")
	token := first.invite("--role sync --service web,api")
	printed := regexp.MustCompile(`sync-token=(\S+)\n.*cluster.join=\{(.*)\}`).FindStringSubmatch(token.Command)
	if printed == nil {
		t.Fatal(token.Command)
	}
	join := "join " + printed[2] + " --token " + printed[1]
	east := joinPod(t, "east", join)
	cert, err := enroll.ReadCert(east.path("var/lib/rollcall/sync/cert.pem"))
	must(t, err)
	east.start("--kubernetes shop --drain-timeout 1s --metrics-only --metrics-listen " + east.address)
	west := joinPod(t, "west", join)
	west.start("--kubernetes shop --metrics-listen " + west.address)
	first.run("token revoke " + token.ID)
	first.eventually("ls /services/web", "east-0.shop")
	first.eventually("ls /services/web", "west-0.shop")
	east.awaitLog("belongs to a joined host")
	east.awaitLog("the sync's token is only for api, web")
	east.refuses("set /services/db/east-0.shop 127.0.0.2:80", 4, "needs a rule")
	if !strings.Contains(west.get("/status"), "shop/db") || strings.Contains(east.get("/status")+east.get("/metrics"), "shop") {
		t.Error("--metrics-only does not decide whether the port names a Service")
	}
	west.kill()
	if out, _ := first.try("status"); strings.Contains(out, "sync") {
		t.Errorf("status:\n%s", out)
	}

	second := newRootDir(t, "n2")
	second.run(first.invite("--role node").Command)
	east.awaitLog("new nodes")
	first.end(syscall.SIGTERM)
	pollSlowly(t, time.Minute, "the first certificate expires", func() bool { return time.Now().After(cert.NotAfter) })
	east.setBackend("east-1")
	second.eventually("get /services/web/east-1.shop", "127.0.0.2")
	second.eventually("get /services/web/east-0.shop", "not found")
	second.run("get /services/web/west-0.shop")
	second.run("machines revoke east")
	east.awaitLog("was revoked")
}

// Of two silent load balancers whose pods are gone, the one that is offline is forgotten.
func TestJoinedForget(t *testing.T) {
	runsLight(t)
	node := newRootDir(t, "n1")
	node.run("init")
	join := node.invite("--role balancer --reusable").Command
	newRootDir(t, "lb-b").run(join + " --no-start")
	node.run("rm -r /_access/online") // As after 150 seconds.
	newRootDir(t, "lb-a").run(join + " --no-start")
	pod := joinPod(t, "janitor", join+" --forget-only")
	_, suffix := whereami.PodSuffix(os.DirFS(pod.root))
	for _, name := range []string{"lb-a", "lb-b"} {
		m := reports.Member{ID: "0a1b2c3d", Name: name, Config: "/lb.cfg", InstanceID: name + suffix}
		node.run("set " + m.Key(dirs.Reports) + " " + m.Text())
	}
	pod.refuses("rm /_lbsync/:members/by-token.0a1b2c3d", 4, "has not joined")
	pod.start("--balancers deployment/lb --metrics-listen " + pod.address)
	pod.awaitLog("load balancer forgotten")
	if got := pod.get("/status"); got != "ok\n" {
		t.Errorf("faults: %s", got)
	}
	if out, _ := node.try("status"); !strings.Contains(out, "lb-a") || strings.Contains(out, "lb-b") || strings.Contains(out, "janitor") {
		t.Errorf("status:\n%s", out)
	}
}
