package tlsfiles

import (
	"context"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/lbsync/lbtest"
)

// testConfig is the configuration of a port with such a certificate.
func testConfig(t *testing.T, d tlstest.Dir, pair tlstest.Pair) Config {
	t.Helper()
	cert, key := d.WritePair(t, "node", pair)
	return Config{Cert: cert, Key: key}
}

// The Keeper of a test reads its files when the test calls reread.
func newTestKeeper(t *testing.T, cfg Config) (k *Keeper, log *lbtest.Log) {
	t.Helper()
	log, logger := lbtest.NewLog(t)
	k, err := New(cfg, logger)
	if err != nil {
		t.Fatal(err)
	}
	return k, log
}

func (k *Keeper) serves(pair tlstest.Pair) bool {
	return k.current.Load().files.cert == string(pair.Cert)
}

const unusable = "failed to reload TLS files; keeping the previous ones"

func countLines(log *lbtest.Log, text string) int { return strings.Count(log.String(), text) }

// A pair is replaced file by file; a read in between logs nothing.
func TestTLSPairInHalves(t *testing.T) {
	t.Parallel()
	ca, d := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	first, second := ca.Issue(t, tlstest.Cert{}), ca.Issue(t, tlstest.Cert{})
	k, log := newTestKeeper(t, testConfig(t, d, first))
	d.Write(t, "node.pem", second.Cert)
	k.reread(time.Now(), true)
	if !k.serves(first) {
		t.Error("half a pair is served")
	}
	d.Write(t, "node.key", second.Key)
	k.reread(time.Now(), true)
	if !k.serves(second) || !log.Has("TLS files reloaded") || log.Has(unusable) || k.Stats().Failures != 0 {
		t.Errorf("the new pair is served: %v; log:\n%s", k.serves(second), log)
	}
}

// A byte-order mark does not hide the first certificate of a file.
func TestTLSFileWithAByteOrderMark(t *testing.T) {
	t.Parallel()
	d, pair := tlstest.NewDir(t), tlstest.NewCA(t, "a").Issue(t, tlstest.Cert{})
	marked := tlstest.Pair{Cert: append([]byte("\ufeff"), pair.Cert...), Key: pair.Key}
	if k, _ := newTestKeeper(t, testConfig(t, d, marked)); !k.serves(pair) {
		t.Error("another certificate is served")
	}
}

// Files that cannot be used change nothing. Each fault is logged once.
func TestTLSKeepsWhatWorks(t *testing.T) {
	t.Parallel()
	ca, d := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	first := ca.Issue(t, tlstest.Cert{})
	cfg := testConfig(t, d, first)
	cfg.ClientCA = d.Write(t, "clients.pem", ca.PEM)
	k, log := newTestKeeper(t, cfg)
	expired := ca.Issue(t, tlstest.Cert{End: time.Now().Add(-time.Minute)})
	faults := []struct {
		do   func()
		want string
	}{
		{func() { d.Write(t, "node.pem", ca.Issue(t, tlstest.Cert{}).Cert) }, "private key does not match"},
		{func() { d.Write(t, "node.pem", []byte("nonsense")) }, "failed to find any PEM data"},
		{func() { os.Remove(cfg.Cert) }, "no such file"},
		{func() { d.WritePair(t, "node", expired) }, "expired at"},
		{func() { d.WritePair(t, "node", first); d.Write(t, "clients.pem", nil) }, "no PEM certificate found"},
	}
	for i, f := range faults {
		f.do()
		for range 4 {
			k.reread(time.Now(), true)
		}
		k.reread(time.Now(), false)
		if !k.serves(first) || k.current.Load().clientCAs == nil || !log.Has(unusable, f.want) {
			t.Errorf("%q: the former files are not in use, or nothing is said of it", f.want)
		}
		if n := countLines(log, unusable); n != i+1 || k.Stats().Failures != uint64(i+1) || !k.Stats().Unusable {
			t.Errorf("%q: %d errors, %d failures; want %d and a sign of it", f.want, n, k.Stats().Failures, i+1)
		}
	}
	d.Write(t, "clients.pem", ca.PEM)
	k.reread(time.Now(), true)
	if k.Stats().Unusable || log.Has("TLS files reloaded") {
		t.Error("the files are as they were, and count as unusable or changed")
	}
	d.Write(t, "node.pem", []byte("nonsense"))
	k.reread(time.Now(), false) // After a signal it does not wait for the next read.
	if n := countLines(log, unusable); n != len(faults)+1 {
		t.Errorf("%d errors after all was right and a signal found a fault, want %d", n, len(faults)+1)
	}
	d.WritePair(t, "node", ca.Issue(t, tlstest.Cert{}))
	k.reread(time.Now(), true)
	if k.Stats().Unusable {
		t.Error("other files are in use, and count as unusable")
	}
}

func TestTLSExpiryIsTold(t *testing.T) {
	t.Parallel()
	ca, d := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	const soon, over = "the TLS certificate expires soon", "the TLS certificate has expired"
	end := time.Now().Add(expirySoon + time.Hour).Truncate(time.Second) // Certificates know no fractions.
	k, log := newTestKeeper(t, testConfig(t, d, ca.Issue(t, tlstest.Cert{End: end})))
	if log.Has(soon) || log.Has(over) {
		t.Error("told too early")
	}
	for range 2 {
		k.reread(end.Add(-expirySoon), true)
		k.reread(end.Add(-time.Hour), true)
	}
	if countLines(log, soon) != 1 || !log.Has(soon, "days=14") || log.Has(over) {
		t.Errorf("not told once that the end is near:\n%s", log)
	}
	k.reread(end.Add(time.Second), true)
	k.reread(end.Add(time.Minute), true)
	if countLines(log, over) != 1 {
		t.Errorf("not told once that the end has come:\n%s", log)
	}
	d.WritePair(t, "node", ca.Issue(t, tlstest.Cert{End: time.Now().Add(time.Hour)}))
	k.reread(time.Now(), true)
	if countLines(log, soon) != 2 || !log.Has(soon, "days=0") {
		t.Errorf("not told of the next certificate:\n%s", log)
	}
	if _, log = newTestKeeper(t, testConfig(t, d, ca.Issue(t, tlstest.Cert{End: time.Now().Add(-time.Hour)}))); !log.Has(over) {
		t.Errorf("not told at the start:\n%s", log)
	}
}

// A signal has the files looked at in the same moment, and without one they are found at the next look.
func TestTLSFilesAreLookedAt(t *testing.T) {
	t.Parallel()
	ca, d := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	cfg := testConfig(t, d, ca.Issue(t, tlstest.Cert{}))
	synctest.Test(t, func(t *testing.T) {
		hup := make(chan os.Signal)
		cfg.Reload = hup
		k, _ := newTestKeeper(t, cfg)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go k.Run(ctx)
		next := ca.Issue(t, tlstest.Cert{})
		d.WritePair(t, "node", next)
		hup <- os.Interrupt // Which one does not matter here.
		synctest.Wait()
		if !k.serves(next) {
			t.Error("a signal changes nothing")
		}
		next = ca.Issue(t, tlstest.Cert{})
		d.WritePair(t, "node", next)
		time.Sleep(readInterval)
		synctest.Wait()
		if !k.serves(next) {
			t.Error("new files are not found")
		}
	})
}
