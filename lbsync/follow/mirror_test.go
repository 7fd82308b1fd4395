package follow_test

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// retryPause is the longest time that lbsync takes to notice that a node answers again.
const retryPause = time.Second

// Each situation begins with the entries 0 to 419. The first 20 must stay in effect.
var situations = []struct {
	name string
	play func(r *mirrorRig)
}{
	{"a burst of deletions", func(r *mirrorRig) {
		r.first.requests.Store(0)
		r.remove(r.first, 20, 420)
		r.want(false, 20, 420, r.toRead(400))
		if n := r.first.requests.Load(); n > 420 || r.first.batches && n > 5 {
			r.Errorf("%d requests", n)
		}
	}},
	{"a change behind 1,500 others", func(r *mirrorRig) {
		r.churn(r.first, 1100)
		r.remove(r.first, 20, 420)
		r.set(r.first, 500, 501)
		r.want(true, 500, 501, 900*time.Millisecond)
		r.set(r.first, 501, 502) // Reading the history delays nothing new.
		r.remove(r.first, 500, 501)
		r.want(true, 501, 502, 50*time.Millisecond)
		r.want(false, 500, 501, 50*time.Millisecond)
		r.want(false, 20, 420, r.toRead(1500))
	}},
	{"more changes than the link has round trips", func(r *mirrorRig) {
		for n := 20; n < 120; n++ {
			r.churn(r.first, 19)
			r.remove(r.first, n, n+1)
			time.Sleep(100 * time.Millisecond)
		}
		r.want(false, 20, 120, r.toRead(300))
	}},
	{"a slow link", func(r *mirrorRig) {
		r.first.roundTrip.Store(int64(1200 * time.Millisecond))
		r.second.cut()
		r.first.requests.Store(0)
		r.remove(r.first, 20, 50)
		r.set(r.first, 500, 501)
		r.want(true, 500, 501, 6*time.Second) // Three polls show the lag, and a listing overtakes the other 28.
		r.want(false, 20, 50, r.toRead(30))
		if n := r.first.requests.Load(); r.first.batches && n > 2 {
			r.Errorf("%d requests", n)
		}
	}},
	{"an outage", func(r *mirrorRig) {
		r.second.cut()
		r.first.cut()
		time.Sleep(5 * time.Second)
		r.remove(r.first, 20, 420)
		r.wantToStay(true, 0, 420, 5*time.Second)
		r.first.isCut.Store(false)
		r.want(false, 20, 420, retryPause+r.toRead(400))
	}},
	{"an outage while the history is read", func(r *mirrorRig) {
		r.remove(r.first, 20, 420)
		time.Sleep(3 * time.Second)
		r.second.cut()
		r.first.cut()
		time.Sleep(2 * time.Minute)
		r.first.isCut.Store(false)
		r.want(false, 20, 420, retryPause+r.toRead(110))
	}},
	{"a reload while the history is read", func(r *mirrorRig) {
		r.remove(r.first, 20, 420)
		time.Sleep(3 * time.Second)
		r.start()
		r.want(false, 20, 420, r.toRead(110))
	}},
	{"entries return while the history is read", func(r *mirrorRig) {
		r.remove(r.first, 20, 420)
		time.Sleep(time.Second)
		r.set(r.first, 20, 100)
		r.want(false, 100, 420, r.toRead(400))
		r.want(true, 20, 100, time.Second)
		r.wantToStay(true, 20, 100, 10*time.Second)
	}},
	{"a lost place", func(r *mirrorRig) {
		r.churn(r.first, 1)
		time.Sleep(time.Millisecond) // The next poll is on its way.
		r.remove(r.first, 20, 420)
		r.churn(r.first, historySize)
		r.set(r.first, 500, 501)
		r.want(true, 500, 501, 200*time.Millisecond)
		r.wantWithoutHistory(20, 420, 2*time.Minute)
	}},
	{"deletions after a lost place", func(r *mirrorRig) { // As at a node that has crashed, whose history begins again.
		r.second.cut()
		r.first.cut()
		time.Sleep(time.Second)
		r.remove(r.first, 20, 220)
		r.churn(r.first, historySize)
		r.remove(r.first, 220, 420)
		r.first.isCut.Store(false)
		r.want(false, 220, 420, retryPause+r.toRead(historySize))
		r.wantWithoutHistory(20, 220, 10*time.Second)
	}},
	{"a change of node", func(r *mirrorRig) {
		r.remove(r.second, 20, 420)
		r.set(r.second, 500, 501)
		r.first.cut()
		r.want(true, 500, 501, time.Second)
		r.want(false, 20, 420, r.toRead(400))
	}},
	{"a change of node while the history is read", func(r *mirrorRig) {
		r.remove(r.first, 20, 420)
		r.remove(r.second, 20, 420)
		time.Sleep(2 * time.Second)
		r.first.cut()
		r.want(false, 20, 420, retryPause+r.toRead(400))
	}},
	{"a change to an outdated node", func(r *mirrorRig) {
		r.second.isOutdated.Store(true)
		r.remove(r.first, 20, 220)
		r.set(r.first, 500, 501)
		r.want(false, 20, 220, r.toRead(200))
		r.want(true, 500, 501, time.Second)
		time.Sleep(time.Second)
		r.remove(r.second, 220, 420)
		r.first.cut()
		r.want(false, 220, 420, r.toRead(200))
		r.wantToStay(false, 20, 420, 2*time.Minute)
		r.want(true, 500, 501, 0)

		r.second.requests.Store(0)
		time.Sleep(time.Minute)
		if n := r.second.requests.Load(); n > 60 {
			r.Errorf("%d requests in a quiet minute", n)
		}
	}},
}

func TestEveryPrefixIsMirrored(t *testing.T) {
	t.Parallel()
	for i, situation := range situations {
		for j, kind := range prefixKinds {
			for _, batches := range []bool{true, false} {
				t.Run(fmt.Sprintf("%s/%s/batches=%t", situation.name, kind.name, batches), func(t *testing.T) {
					if i%len(prefixKinds) != j || batches { // A short run has each situation once.
						testenv.Long(t)
					}
					t.Parallel()
					synctest.Test(t, func(t *testing.T) {
						r := newQuietRig(t, kind, batches)
						situation.play(r)
						r.want(true, 0, 20, 0)
					})
				})
			}
		}
	}
}

// lbsync has saved its pools and was stopped. Hosts that were deleted meanwhile are not held, at whichever node it starts.
func TestDeletionsWhileStopped(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	for _, kind := range prefixKinds[:3] {
		for _, changesNode := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				r := newQuietRig(t, kind, false)
				r.stop()
				r.saved = map[string]configfile.SavedPool{}
				for _, s := range r.follower.All() {
					s.Snapshot().Save(r.saved)
				}
				r.remove(r.first, 20, 420)
				r.remove(r.second, 20, 420)
				r.first.isCut.Store(changesNode)
				time.Sleep(time.Hour)
				r.follower = nil
				r.start()
				r.want(true, 0, 420, 0)
				r.want(false, 20, 420, r.toRead(400))
				r.want(true, 0, 20, 0)
			})
		}
	}
}

// etcd sends no batches. The deletions must arrive long before the next periodic listing.
func TestBurstAtEtcd(t *testing.T) {
	t.Parallel()
	for _, kind := range prefixKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			clients := "http://127.0.0.1:" + lbtest.FreePort(t)
			peers := "http://127.0.0.1:" + lbtest.FreePort(t)
			lbtest.Start(t, lbtest.Program(t, "etcd"), "--enable-v2", "--data-dir", t.TempDir(), "--unsafe-no-fsync",
				"--listen-client-urls", clients, "--advertise-client-urls", clients,
				"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers)
			etcd := &link{node: &http.Transport{}, client: nodetest.NewClient(t, clients), batches: true}
			lbtest.Eventually(t, time.Minute, "etcd takes writes", func() bool {
				_, err := etcd.client.Set(t.Context(), "/started", "yes", client.SetOptions{})
				return err == nil
			})
			r := newMirrorRig(t, kind, etcd, etcd, clients)
			r.remove(etcd, 20, 420)
			r.want(false, 20, 420, 40*time.Second)
			r.want(true, 0, 20, 0)
		})
	}
}
