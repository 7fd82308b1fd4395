package settings

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// A user who cannot read the machine's key is told to use sudo. One with other credentials or another cluster does not need it.
func TestClientUnreadableFiles(t *testing.T) {
	type result struct {
		line, want string
	}
	for closed, results := range map[string][]result{
		"pem": {
			{"", "failed to read the private key that "},
			{"register --cert own --cert-key own", ""},
			{"--endpoints http://127.0.0.1:3", ""},
		},
		"client.yaml": {
			{"", "failed to read the client settings"},
			{"register --endpoints https://127.0.0.1:1 --token-file own", ""},
		},
	} {
		dir := machineDir(t, fullFile)
		for path, mode := range map[string]os.FileMode{filepath.Dir(dir): 0o755, dir: 0o755, filepath.Join(dir, closed): 0} {
			if err := os.Chmod(path, mode); err != nil {
				t.Fatal(err)
			}
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			runtime.LockOSThread()      // The thread ends with the goroutine.
			_ = syscall.Setfsuid(65534) // Only root can, and needs to.
			for _, r := range results {
				_, err := applied(dir, r.line, nil)
				if (err == nil) != (r.want == "") || err != nil && (!strings.Contains(err.Error(), r.want) || !strings.Contains(err.Error(), "sudo")) {
					t.Errorf("without %s, %q: %v, want %q", closed, r.line, err, r.want)
				}
			}
		}()
		<-done
	}
}
