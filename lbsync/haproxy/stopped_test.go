package haproxy

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/reports"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/lbtest"
)

// report returns the only report.
func (r *rig) report(t *testing.T) (report reports.Report) {
	t.Helper()
	for key, text := range r.registry.Reports() {
		if path.Dir(key) != reports.Dir("/_lbsync", prefix) {
			continue
		}
		if err := json.Unmarshal([]byte(text), &report); err != nil {
			t.Fatal(err)
		}
	}
	return report
}

// reported returns the state of a host in the report; empty if it is not there.
func reported(report reports.Report, key string) string {
	for _, h := range report.Hosts {
		if h.Key == key {
			return h.State
		}
	}
	return ""
}

// A HAProxy that does not run keeps nobody waiting. The report lets a host go when the file does not have it any more, and HAProxy starts
// with that file.
func TestStoppedHAProxy(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateProcesses(t) {
		return
	}
	r := newRig(t)
	r.timing.Drift = time.Second // A poll finds that it has stopped.
	dir := filepath.Dir(r.config)
	r.conf.RuntimeSocket, r.conf.MasterSocket = filepath.Join(dir, "rt"), filepath.Join(dir, "master.sock")
	r.conf.Pace = config.Pace{MinGap: new(config.Duration)}
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r.registry.Set(prefix, "one", one.Addr)
	r.registry.Set(prefix, "two", two.Addr)
	r.start(t)
	lbtest.Eventually(t, waitLimit, "both get traffic", func() bool { return r.only(t, "one", "two") })
	lbtest.Eventually(t, waitLimit, "lbsync has seen the new worker", func() bool { return r.report(t).InSync })
	otherDir, otherPort := t.TempDir(), lbtest.FreePort(t) // Another HAProxy does not count, even with a relative path.
	if err := os.WriteFile(filepath.Join(otherDir, "other.cfg"), []byte("listen other\n mode http\n bind 127.0.0.1:"+otherPort+"\n http-request return status 200 content-type text/plain string other\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	lbtest.Start(t, "env", "-C", otherDir, lbtest.Program(t, "haproxy"), "-f", "other.cfg")
	lbtest.Eventually(t, waitLimit, "the other one runs", func() bool { body, _ := lbtest.Get(t.Context(), otherPort); return body == "other" })

	if err := syscall.Kill(r.pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, waitLimit, "it is reported as stopped", func() bool {
		report := r.report(t)
		return report.Stopped && report.Complete && report.Version == 1 && reported(report, "two") == string(reports.FromFile)
	})
	r.registry.Set(prefix, "two", `{"addr":"`+two.Addr+`","state":"drain"}`)
	lbtest.Eventually(t, waitLimit, "the host drains in the file", func() bool { return reported(r.report(t), "two") == "drain" })
	r.registry.Delete(prefix, "two")
	lbtest.Eventually(t, waitLimit, "the host is gone", func() bool { return reported(r.report(t), "two") == "" })
	if file := readFile(t, r.config); strings.Contains(file, two.Addr) || !strings.Contains(file, one.Addr) {
		t.Errorf("the file is\n%s", file)
	}
	if status := r.syncer.Status().Targets[0]; !status.Stopped || status.InSync || status.Error != "the load balancer is not running" {
		t.Errorf("the status is %+v", status)
	}

	lbtest.Start(t, lbtest.Program(t, "haproxy"), "-W", "-S", r.conf.MasterSocket, "-f", r.config)
	lbtest.Eventually(t, waitLimit, "it runs again", func() bool {
		report := r.report(t)
		return !report.Stopped && report.InSync && reported(report, "one") == "up"
	})
	if !r.only(t, "one") {
		t.Error("the removed host has traffic")
	}
}

// A HAProxy counts as stopped when it has no process any more. That its sockets are gone is not enough.
func TestSilentHAProxyMayRun(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateProcesses(t) {
		return
	}
	newLiveRig(t, nil, "127.0.0.2:1") // Another one on the same machine.
	r := newLiveRig(t, nil, "127.0.0.2:1")
	r.mustBring(t, "127.0.0.2:1")
	for _, path := range []string{r.conf.RuntimeSocket, r.conf.MasterSocket} {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	if live := r.bring(t, "127.0.0.2:1"); live.Stopped || live.IncompleteReason != reasonNoAnswer {
		t.Errorf("without sockets: %+v", live)
	}
	r.daemon.Kill(t)
	lbtest.Eventually(t, waitLimit, "it is stopped", func() bool { return r.bring(t, "127.0.0.2:1").Stopped })

	// An lbsync that has not seen it run has to see all processes of the machine.
	r.driver = r.newDriver(t)
	if live := r.bring(t, "127.0.0.2:1"); live.Stopped != procs.AllVisible(false) {
		t.Errorf("after a restart of lbsync: %+v", live)
	}
	r.driver.sighting = sighting{pid: 1}
	if live := r.bring(t, "127.0.0.2:1"); live.Stopped {
		t.Error("it was not among the processes while it ran")
	}

	// A command may be there to start it.
	r.conf.MasterSocket, r.conf.Reload = "", config.Command{"false"}
	r.driver = r.newDriver(t)
	if live := r.bring(t, "127.0.0.2:1"); live.Stopped {
		t.Error("the reload command was not tried")
	}
	if _, err := r.driver.Reload(t.Context()); err == nil {
		t.Error("the command has not failed")
	}
	if live := r.bring(t, "127.0.0.2:1"); live.Stopped != procs.AllVisible(false) {
		t.Errorf("after the command has failed: %+v", live)
	}
}

// A scriptedMaster passes on the replies of its worker, one for each connection and then the last one again. It may exit after the first.
type scriptedMaster struct {
	replies []string
	exits   bool
	asked   int
}

func (m *scriptedMaster) Send(_ context.Context, command string, _ ...string) (string, error) {
	switch {
	case m.exits && m.asked > 0:
		return "", haproxyapi.ErrNotRunning
	case command == haproxyapi.CmdProcesses:
		return "#<PID> <type> <reloads>\n1 master 0\n# workers\n2 worker 0\n\n", nil
	}
	m.asked++
	return m.replies[min(m.asked, len(m.replies))-1], nil
}

func TestCheckNotStopping(t *testing.T) {
	t.Parallel()
	const info = "Name: HAProxy\nPid: 2\nStopping: "
	serving, stopping := strings.Repeat(info+"0\n", 2), strings.Repeat(info+"1\n", 2) // A round asks once more.
	for name, tt := range map[string]struct {
		master scriptedMaster
		want   error
	}{
		"serving":                {scriptedMaster{replies: []string{serving}}, nil},
		"stopping":               {scriptedMaster{replies: []string{stopping}}, errStopping},
		"stopping, and cut once": {scriptedMaster{replies: []string{"", stopping}}, errStopping},
		"exiting":                {scriptedMaster{replies: []string{""}, exits: true}, haproxyapi.ErrNotRunning},
		"exiting within a reply": {scriptedMaster{replies: []string{info + "1\n"}, exits: true}, haproxyapi.ErrNotRunning},
		"hanging":                {scriptedMaster{replies: []string{""}}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			if err := checkNotStopping(t.Context(), &tt.master); !errors.Is(err, tt.want) {
				t.Errorf("%s: got %v, want %v", name, err, tt.want)
			}
		})
	}
}
