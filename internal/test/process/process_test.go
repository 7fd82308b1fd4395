package process_test

import (
	"bytes"
	"syscall"
	"testing"

	"rollcall/internal/test/process"
)

func TestProcess(t *testing.T) {
	t.Parallel()
	var output bytes.Buffer
	p := &process.Process{Args: []string{"sh", "-c", "echo $WORD; exec sleep 60"}, Env: []string{"WORD=one", "PATH=/usr/bin:/bin"}, Output: &output}
	if code, err := p.End(syscall.SIGTERM); code != 0 || err != nil {
		t.Errorf("before it runs: %d, %v", code, err)
	}
	for range 2 {
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		if p.HasEnded() || p.PID() == 0 {
			t.Error("it has ended")
		}
		if code, err := p.End(syscall.SIGKILL); code != -1 || err != nil || !p.HasEnded() {
			t.Errorf("killed: %d, %v", code, err)
		}
	}
	p.Args = []string{"sh", "-c", "echo $WORD; exit 3"}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	if code := p.Wait(); code != 3 || !bytes.HasSuffix(output.Bytes(), []byte("one\n")) {
		t.Errorf("exit code %d, output %q", code, output.String())
	}
	if p.Signal(syscall.SIGTERM) == nil {
		t.Error("a signal goes to a program that has ended")
	}
	p.Args = []string{"/nowhere"}
	if p.Start() == nil {
		t.Error("a program that is not there starts")
	}
}
