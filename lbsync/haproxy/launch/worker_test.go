package launch_test

import (
	"path/filepath"
	"testing"
	"time"

	"rollcall/internal/base/child/childtest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/lbtest"
)

// A master has no arguments while it executes itself again. Here a script stands for one that stays so.
func TestWorkerSpeaksForMaster(t *testing.T) {
	testenv.Long(t)
	dir := t.TempDir()
	master, config := filepath.Join(dir, "haproxy"), filepath.Join(dir, "haproxy.cfg")
	childtest.WriteScript(t, config, "")
	childtest.WriteScript(t, master, "#!/bin/sh\nif [ $# = 0 ]; then $0 -f $0.cfg; else while kill -0 $PPID; do sleep 0.1; done; fi\nexit\n")
	lbtest.Start(t, master)
	lbtest.Eventually(t, 10*time.Second, "its files are known", func() bool { _, ok := launch.Of(config); return ok })
}
