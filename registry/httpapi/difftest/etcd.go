package difftest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest/ports"
)

// startTimeout bounds one start of etcd; it is ready in about 100 ms on an idle machine.
const startTimeout = 20 * time.Second

// StartEtcd runs a real etcd with an empty data directory until the test ends.
func StartEtcd(tb testing.TB) *Target {
	tb.Helper()
	binary := testenv.Program(tb, "etcd")
	addr, err := ports.FreeAddr(tb.Context())
	if err != nil {
		tb.Fatal(err)
	}
	url := "http://" + addr
	peer := "http://127.0.0.1:0" // Nobody dials it: the cluster has one member.
	var log bytes.Buffer
	cmd := exec.Command(binary, "--enable-v2", "--data-dir", memoryDir(tb), //nolint:noctx // Stopped by pid in Cleanup.
		"--heartbeat-interval", "10", "--election-timeout", "100",
		"--listen-client-urls", url, "--advertise-client-urls", url,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GOMAXPROCS=1"} // More threads cost more CPU time.
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.SysProcAttr = childAttributes()
	if err := cmd.Start(); err != nil {
		tb.Fatalf("run %s: %v", binary, err)
	}
	exited := make(chan struct{})
	go func() { _ = cmd.Wait(); close(exited) }()
	tb.Cleanup(func() { stop(cmd.Process, exited) })

	if err := waitHealthy(tb.Context(), url, exited); err != nil {
		stop(cmd.Process, exited)
		tb.Fatalf("%v; its log:\n%s", err, log.Bytes())
	}
	target := NewTarget(Etcd, url)
	tb.Cleanup(target.Close)
	return target
}

// stop ends the process and waits for it. It may be called twice.
func stop(process *os.Process, exited <-chan struct{}) {
	_ = process.Signal(syscall.SIGTERM)
	select {
	case <-exited:
	case <-time.After(5 * time.Second):
		_ = process.Kill()
		<-exited
	}
}

// waitHealthy polls until the server is healthy and has made its own first writes, which use indexes.
func waitHealthy(ctx context.Context, url string, exited <-chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		if isReady(ctx, url) {
			return nil
		}
		select {
		case <-exited:
			return fmt.Errorf("etcd at %s ended before it was healthy", url)
		case <-ctx.Done():
			return fmt.Errorf("etcd at %s not healthy: %w", url, ctx.Err())
		case <-time.After(25 * time.Millisecond):
		}
	}
}

// isReady says whether the server has a leader, has published its own name, and has decided on the cluster's version.
func isReady(ctx context.Context, url string) bool {
	return strings.Contains(read(ctx, url+"/health"), "true") &&
		strings.Contains(read(ctx, url+"/v2/members"), `"name":"default"`) &&
		!strings.Contains(read(ctx, url+"/version"), "not_decided")
}

// read is the body of a successful answer, or "".
func read(ctx context.Context, url string) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return ""
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return ""
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return ""
	}
	return string(body)
}

// memoryDir is a directory for data that need not survive: in memory where the system has that, since etcd syncs every write.
func memoryDir(tb testing.TB) string {
	tb.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "difftest-etcd-") //nolint:usetesting // Not on a disk.
	if err != nil {
		return tb.TempDir()
	}
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
