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

var httpsUploads = flag.Int("https.uploads", 0, "how many stalled uploads TestHTTPSUploadMemory measures; 0 skips it")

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

// logUploadMemory starts uploads that the host does not read, each on a connection of its own. They last until the test ends.
func (s *browsedSite) logUploadMemory(t *testing.T, scheme string) {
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
	time.Sleep(fillTime)
	added := residentMemory(t, s.balancer.Proxy.PID()) - before
	t.Logf("%s: %d kB for each upload", scheme, added / *httpsUploads / 1000)
}

// This only measures, for docs/performance.md.
func TestHTTPSUploadMemory(t *testing.T) {
	if *httpsUploads == 0 {
		t.Skip("it needs -https.uploads")
	}
	for _, program := range []string{"haproxy", "nginx"} {
		t.Run(program+" by HTTP", func(t *testing.T) { startBrowsedSite(t, program).logUploadMemory(t, "http") })
		t.Run(program+" by HTTPS", func(t *testing.T) {
			s := startBrowsedSite(t, program)
			s.secure(t)
			s.logUploadMemory(t, "https")
		})
	}
}
