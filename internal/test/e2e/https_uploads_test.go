//go:build linux

package e2e

import (
	"bytes"
	"flag"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/prometheus/procfs"
)

var httpsUploads = flag.Int("https.uploads", 10, "how many stalled uploads TestHTTPSUploadMemory measures")

// maxUploadMemory leaves room for HAProxy 3.2, whose own window is the largest.
const maxUploadMemory = 4 << 20

// residentMemory returns the bytes that the children of a process hold.
func residentMemory(t *testing.T, parent int) (size int) {
	t.Helper()
	all, err := procfs.AllProcs()
	must(t, err)
	for _, p := range all {
		stat, err := p.Stat()
		if err == nil && stat.PPID == parent {
			size += stat.RSS * os.Getpagesize()
		}
	}
	return size
}

// checkUploadMemory starts uploads that the host does not read, each on a connection of its own. They last until the test ends.
func (s *browsedSite) checkUploadMemory(t *testing.T, scheme string) {
	t.Helper()
	const fillTime = 5 * time.Second
	before := residentMemory(t, s.balancer.Proxy.PID())
	client := tlsVisitor{s.ca.balancerBind(1), s.ca.roots}.client()
	body := make([]byte, 20<<20)
	for range *httpsUploads {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, scheme+"://"+browsedName+"/stall", bytes.NewReader(body))
		must(t, err)
		go func() {
			resp, err := client.Do(req)
			if err == nil {
				resp.Body.Close()
			}
		}()
	}
	pollSlowly(t, time.Minute, "all uploads reach the host", func() bool { return s.stalled.Load() >= int64(*httpsUploads) })
	time.Sleep(fillTime)
	added := residentMemory(t, s.balancer.Proxy.PID()) - before
	each := added / *httpsUploads
	t.Logf("%s: %d kB for each upload", scheme, each/1000)
	if before == 0 || each > maxUploadMemory {
		t.Errorf("the workers had %d kB, and may gain at most %d kB for each upload", before/1000, maxUploadMemory/1000)
	}
}

// A stalled upload costs a load balancer about one window, not its whole size. The figures are for docs/design/performance.md.
func TestHTTPSUploadMemory(t *testing.T) {
	runsLong(t)
	for _, program := range []string{"haproxy", "nginx"} {
		t.Run(program+" by HTTP", func(t *testing.T) { startBrowsedSite(t, program).checkUploadMemory(t, "http") })
		t.Run(program+" by HTTPS", func(t *testing.T) {
			s := startBrowsedSite(t, program)
			s.secure(t)
			s.checkUploadMemory(t, "https")
		})
	}
}
