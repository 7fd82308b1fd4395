package haproxy

import (
	"net"
	"path/filepath"
	"syscall"
	"testing"

	"rollcall/lbsync"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
)

// The stats socket does not work. Without a listener, commands go through the master's socket. Otherwise changes are applied by reloads,
// until the repair. No request fails.
func TestFaultSocket(t *testing.T) {
	t.Parallel()
	r := newFaultRig(t)
	r.register("one", "two")
	r.start(t)
	r.converged(t, "one", "two")
	for _, tt := range []struct {
		name  string
		fault lbtest.SocketFault
	}{
		{"missing", lbtest.Missing},
		{"refuses", lbtest.Refuses},
		{"garbage", lbtest.Garbage},
		{"half", lbtest.Half},
		{"hangs", lbtest.Hangs},
	} {
		t.Run(tt.name, func(t *testing.T) {
			visits := lbtest.StartVisits(t, r.port)
			r.relay.Set(t, tt.fault)
			r.register("three")
			r.registry.Delete(prefix, "two")
			r.serves(t, "one", "three")
			r.wantChecked(t)
			if tt.fault == lbtest.Missing || tt.fault == lbtest.Refuses {
				r.converged(t, "one", "three")
			} else {
				lbtest.Eventually(t, waitLimit, "the fault is reported", func() bool {
					return r.syncer.Status().Targets[0].Step == lbsync.StepRuntime
				})
			}
			r.relay.Set(t, lbtest.NoFault)
			r.converged(t, "one", "three")
			reloads := r.reloads(t)
			r.registry.Delete(prefix, "three")
			r.register("two")
			r.converged(t, "one", "two")
			if n := r.reloads(t) - reloads; n != 0 {
				t.Errorf("%d reloads after the repair", n)
			}
			visits.Check(t)
		})
	}
}

// A HAProxy that is too busy for its statistics gets no reload, and the change when it has time again.
func TestBusyHAProxyIsNotReloaded(t *testing.T) {
	t.Parallel()
	r := newFaultRig(t)
	r.register("one")
	r.start(t)
	r.converged(t, "one")
	reloads := r.reloads(t)
	r.relay.Set(t, lbtest.StatHangs)
	r.register("two")
	lbtest.Eventually(t, 2*waitLimit, "two rounds fail", func() bool { return r.failures(lbsync.StepRuntime) >= 2 })
	if n := r.reloads(t) - reloads; n != 0 {
		t.Errorf("%d reloads", n)
	}
	r.relay.Set(t, lbtest.NoFault)
	r.converged(t, "one", "two")
}

// The file passes the check, but HAProxy cannot bind an address. The old worker still gets changes by commands, and the
// new file is loaded as soon as the address is free. The test ignores failed requests: while HAProxy tries to bind, for
// 2 s each time, its old worker refuses connections.
func TestFaultBind(t *testing.T) {
	t.Parallel()
	r := newFaultRig(t)
	r.register("one", "two")
	stop := r.start(t)
	r.converged(t, "one", "two")
	good := readFile(t, r.config)
	stop()

	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	taken := listener.Addr().String()
	r.conf.Bind = taken
	r.start(t)
	lbtest.Eventually(t, waitLimit, "the reload fails", func() bool { return r.failures(lbsync.StepReload) >= 1 })
	r.register("three")
	r.registry.Delete(prefix, "two")
	r.serves(t, "one", "three")
	lbtest.Eventually(t, waitLimit, "the good file is back", func() bool { return readFile(t, r.config) == good })
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
	_, r.port, _ = net.SplitHostPort(taken)
	r.converged(t, "one", "three")
}

// A template that renders no servers, or nothing, is refused before anything is changed.
func TestFaultTemplate(t *testing.T) {
	for name, text := range map[string]string{
		"empty":      "",
		"blank":      "\n\n",
		"no servers": "global\n    set-var proc.rollcall_gen str({{.Generation}})\ndefaults\n    mode http\n{{range .Pools}}backend {{.Name}}\n{{end}}",
		"no values":  "{{if false}}{{.Generation}}{{end}}\n",
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "x.tmpl")
			writeFile(t, path, text)
			if _, err := NewTarget(Settings{Config: "x", Services: []string{"frontends"}, Template: path}, Options{}); err == nil {
				t.Error("accepted")
			}
		})
	}
}

// HAProxy's master or its worker dies, and the other exits. It is started again with the file in place, and lbsync
// repairs the differences.
func TestFaultDeath(t *testing.T) {
	t.Parallel()
	r := newFaultRig(t)
	r.register("one", "two")
	r.start(t)
	r.converged(t, "one", "two")
	for _, who := range []string{"worker", "master"} {
		p, err := haproxyapi.ReadProcesses(t.Context(), r.master())
		if err != nil {
			t.Fatal(err)
		}
		if who == "master" {
			kill(t, r.pid)
		} else {
			kill(t, p.Workers[0].PID)
		}
		lbtest.Eventually(t, waitLimit, "HAProxy is gone", func() bool {
			_, trouble := lbtest.Get(t.Context(), r.port)
			_, err := haproxyapi.ReadProcesses(t.Context(), r.master())
			return trouble != "" && err != nil
		})
		// Meanwhile the world goes on.
		r.register("three")
		r.registry.Delete(prefix, "two")
		r.launch(t)
		r.converged(t, "one", "three")
		r.register("two")
		r.registry.Delete(prefix, "three")
		r.converged(t, "one", "two")
	}
}

func kill(t *testing.T, pid int) {
	t.Helper()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
}
