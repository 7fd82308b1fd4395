package e2e

import (
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// On a full disk a node says so, refuses what it cannot keep at once, does
// everything else, and recovers by itself. What it refused is not there after a restart
// unless the answer said that it may be.
func TestFullDisk(t *testing.T) {
	runsLight(t)
	if !lbtest.PrivateMounts(t) {
		return
	}
	disk := filepath.Join(t.TempDir(), "disk")
	lbtest.SmallDisk(t, disk)
	args := []string{nodetest.AnyPort, "--name", "dot", "--data-dir", filepath.Join(disk, "dot")}
	s := nodetest.StartProcess(t, nil, args...)
	keys := s.Base + "/v2/keys"
	nodetest.SetOK(t, keys+"/creds/before", "value=1")
	nodetest.SetOK(t, keys+"/frontends/a", "value=10.0.0.1:80&ttl=60")
	free := lbtest.Fill(t, disk)

	refused := fillJournal(t, keys)
	for _, want := range []string{`"errorCode":300`, `"message":"Raft Internal Error"`, "no space left on device"} {
		if !strings.Contains(refused, want) {
			t.Errorf("the refusal has no %s: %s", want, refused)
		}
	}
	if got := nodetest.Answer(t, http.MethodGet, s.Base+"/readyz", ""); !strings.Contains(got, "[-]disk failed: ") || !strings.Contains(got, "no space left") {
		t.Errorf("readyz: %s", got)
	}
	if got := nodetest.Answer(t, http.MethodGet, s.Base+"/livez", ""); got != "ok\n" {
		t.Errorf("livez: %s", got)
	}
	again := nodetest.Answer(t, http.MethodPut, keys+"/creds/again", "value=1")
	if !strings.Contains(again, "nothing was changed") {
		t.Errorf("a second durable write: %s", again)
	}
	if got := nodetest.Answer(t, http.MethodGet, keys+"/creds/again", ""); !strings.Contains(got, `"errorCode":100`) {
		t.Errorf("a write that changed nothing is there: %s", got)
	}
	nodetest.SetOK(t, keys+"/frontends/a", "value=10.0.0.1:80&ttl=60")
	nodetest.SetOK(t, keys+"/frontends/b", "value=10.0.0.2:80&ttl=60")
	if got := nodetest.Answer(t, http.MethodDelete, keys+"/frontends/b", ""); !strings.Contains(got, `"action":"delete"`) {
		t.Errorf("a host cannot leave: %s", got)
	}
	if got := nodetest.Answer(t, http.MethodGet, keys+"/creds/before", ""); !strings.Contains(got, `"value":"1"`) {
		t.Errorf("a read: %s", got)
	}

	free()
	s.WaitReady(t)
	nodetest.SetOK(t, keys+"/creds/after", "value=1")
	s.Stop(t, syscall.SIGKILL)
	if got := strings.Count(s.Log.String(), `"level":"ERROR"`); got != 1 {
		t.Errorf("%d lines of errors:\n%s", got, s.Log)
	}
	if !strings.Contains(s.Log.String(), "disk writes recovered") {
		t.Errorf("the recovery is not told:\n%s", s.Log)
	}

	s = nodetest.StartProcess(t, nil, args...)
	keys = s.Base + "/v2/keys"
	for key, want := range map[string]string{
		"/creds/before": `"value":"1"`, "/creds/after": `"value":"1"`, "/creds/again": `"errorCode":100`,
		"/frontends/a": `"ttl":60`, "/frontends/b": `"errorCode":100`,
	} {
		if got := nodetest.Answer(t, http.MethodGet, keys+key, ""); !strings.Contains(got, want) {
			t.Errorf("%s after the restart: %s", key, got)
		}
	}
}

// fillJournal writes until a write is refused, and returns the refusal. No answer may take as long as that of a disk that hangs.
func fillJournal(t *testing.T, keys string) string {
	t.Helper()
	value := "value=" + strings.Repeat("x", 10_000)
	for range 100 {
		began := time.Now()
		got := nodetest.Answer(t, http.MethodPut, keys+"/creds/full", value)
		if took := time.Since(began); took >= 5*time.Second {
			t.Errorf("an answer took %v", took)
		}
		if !strings.Contains(got, `"action":"set"`) {
			return got
		}
	}
	t.Fatal("a full disk takes everything")
	return ""
}

// A node whose disk is full ends when it is told to.
func TestStopWithFullDisk(t *testing.T) {
	runsLight(t)
	if !lbtest.PrivateMounts(t) {
		return
	}
	disk := filepath.Join(t.TempDir(), "disk")
	lbtest.SmallDisk(t, disk)
	s := nodetest.StartProcess(t, nil, nodetest.AnyPort, "--name", "dot", "--data-dir", filepath.Join(disk, "dot"))
	s.Fails = true
	lbtest.Fill(t, disk)
	fillJournal(t, s.Base+"/v2/keys")
	if code := s.Stop(t, syscall.SIGTERM); code != 1 || !strings.Contains(s.Log.String(), "failed to close data directory") {
		t.Errorf("code %d:\n%s", code, s.Log)
	}
}
