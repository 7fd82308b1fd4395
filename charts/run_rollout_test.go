package charts_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// watchStatus fails the test for each verdict other than ok, until the returned function is called.
func (s balancerSite) watchStatus(t *testing.T) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		for previous := ""; ctx.Err() == nil; {
			out, err := runRegistry(t, s.asAdmin("status")...) //nolint:contextcheck // The last command runs to its end.
			if err != nil && out != previous {
				t.Errorf("at %s:\n%s", time.Now().Format(time.StampMilli), out)
			}
			previous = out
		}
	})
	return func() {
		cancel()
		group.Wait()
	}
}

// startSlowHost returns the address of a host that answers /slow only after finish is called.
func startSlowHost(t *testing.T) (address string, arrived chan struct{}, finish func()) {
	t.Helper()
	ctx, finish := context.WithCancel(t.Context())
	arrived = make(chan struct{}, 1)
	host := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			arrived <- struct{}{}
			<-ctx.Done()
		}
	}))
	t.Cleanup(host.Close)
	return host.Listener.Addr().String(), arrived, finish
}

// One pod joins and starts, and then another stops with an open request.
func TestStatusDuringRollout(t *testing.T) {
	t.Parallel()
	s := startBalancerSite(t)
	s.run(t, "set", "/services/shop/one", startHeaderHost(t))
	host, arrived, finish := startSlowHost(t)
	s.run(t, "set", "/services/web/slow", host)
	old := newBalancerPod(t, s.all, tlsService, s.url, "/tls/ca.crt", s.dir+"/ca.pem", "/token/token", s.dir+"/token")
	lbsync := list(old.spec, "containers")[1]
	lbsync["env"] = append(at[[]any](lbsync, "env"), map[string]any{"name": "KUBERNETES_SERVICE_HOST", "value": "127.0.0.1"})
	containers := old.startAndAwaitReady(t)
	s.run(t, "route", "set", shopName, "shop", "--wait=50s")
	s.upload(t)
	created := s.run(t, "token", "create", "--role=balancer", "--reusable")
	writeFile(t, s.dir+"/join", regexp.MustCompile(`\S{50,}`).FindString(created))

	s.awaitTransitions(t, 0)
	defer s.watchStatus(t)()
	young := newBalancerPod(t, objects(t, mustRender(t, "join")), "10.0.0.1,10.0.0.2", s.url, "/join/token", s.dir+"/join")
	young.startAndAwaitReady(t)
	s.awaitTransitions(t, 0)

	visitor, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+old.ports[0])
	noError(t, err)
	defer visitor.Close()
	fmt.Fprint(visitor, "GET /slow HTTP/1.0\r\n\r\n")
	select {
	case <-arrived:
	case <-time.After(time.Minute):
		t.Fatal("the request has not reached the host")
	}
	s.run(t, "set", "/services/web/other", startHeaderHost(t))
	hook := old.command(at[map[string]any](lbsync, "lifecycle", "preStop", "exec"))
	grace, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	preStop := exec.CommandContext(grace, hook[0], hook[1:]...)
	noError(t, preStop.Start())
	s.awaitTransitions(t, 1)
	noError(t, containers[0].Signal(syscall.SIGUSR1))
	// As in HAProxy's hook: a reload may undo the first signal. The second must not coincide with the end of the request, because a worker
	// that gets one while it exits can spin forever.
	signaled := make(chan error, 1)
	time.AfterFunc(2*time.Second, func() { signaled <- containers[0].Signal(syscall.SIGUSR1) })
	out, err := runRegistry(t, s.asAdmin("drain", "/services/web/slow", "--wait=3s")...)
	if err == nil || !strings.Contains(out, balancerPodName) {
		t.Errorf("a drain ignores the request of the stopping pod: %v: %s", err, out)
	}
	noError(t, <-signaled)
	finish()
	noError(t, preStop.Wait())
	context.AfterFunc(grace, func() { _ = containers[0].Kill() })
	state, err := containers[0].Wait()
	if grace.Err() != nil {
		t.Fatalf("HAProxy has outlasted the grace period: %v", state)
	}
	noError(t, err)
	noError(t, containers[1].Signal(syscall.SIGTERM))
	eventually(t, "the status no longer lists the pod", func() error {
		if out := s.run(t, "status"); strings.Contains(out, balancerPodName) {
			return errors.New(out)
		}
		return nil
	})
}

func (s balancerSite) awaitTransitions(t *testing.T, want int) {
	t.Helper()
	eventually(t, fmt.Sprint(want, " pods are starting or stopping"), func() error {
		if out := s.run(t, "ls", "--recursive", "/_lbsync"); strings.Count(out, "/:transitions/") != want {
			return errors.New(out)
		}
		return nil
	})
}
