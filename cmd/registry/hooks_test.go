package main

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"rollcall/internal/register/cloud/cloudtest"
	"rollcall/internal/register/hooks/hookstest"
	"rollcall/lbsync/lbtest"
)

// A node with a queue needs nobody else.
func TestServeReadsQueue(t *testing.T) {
	var queue hookstest.SQS
	cloud := hookstest.New(t, &queue)
	cloud.Setenv(t)
	node := start(t, testEnv([]string{"serve", "--listen", "127.0.0.1:0", "--hooks-queue", "http://127.0.0.1/queue"}))
	queue.Send(cloud.Begin("end", "i-1", "TERMINATING", "EC2"))
	lbtest.Eventually(t, time.Minute, "the group goes on", func() bool { return !cloud.Waits("end") })
	node.stop()
	node.wantCode(t, 0)
}

// A node serves while the metadata service hangs.
func TestServeWithoutMetadata(t *testing.T) {
	cloudtest.NewAWS(t)
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://"+lbtest.Serve(t, "127.0.0.1:0", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	port := lbtest.FreePort(t)
	node := start(t, testEnv([]string{"serve", "--listen", "127.0.0.1:" + port, "--hooks-queue", "http://127.0.0.1/queue"}))
	lbtest.Eventually(t, patience, "the node answers", func() bool {
		_, trouble := lbtest.Get(t.Context(), port)
		return strings.HasPrefix(trouble, "404")
	})
	node.stop()
	node.wantCode(t, 0)
}
