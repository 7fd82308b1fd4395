package node

import (
	"context"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry"
	"rollcall/registry/disk"
)

// A value may be as long as a body, when nothing else is said.
func TestValueLimit(t *testing.T) {
	if got := new(Limits).ofStore(11); got.Value != 11 {
		t.Errorf("a value may have %d bytes, a body 11", got.Value)
	}
}

// All hosts of a large fleet may register through one proxy, whose address is the only one that the node sees.
func TestFleetBehindOneAddress(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := DefaultConfig()
	s := registry.New(registry.Options{Limits: c.Limits.ofStore(c.MaxBody)})
	for i := range 20_000 {
		if _, err := s.Put(registry.Key("/web/fe"+strconv.Itoa(i)), registry.PutOptions{Value: "10.0.0.1", TTL: time.Hour, Client: registry.ClientID{1}}); err != nil {
			t.Fatalf("host %d: %v", i, err)
		}
	}
}

func TestOwnURL(t *testing.T) {
	for listen, want := range map[string]string{
		"127.0.0.1:0": "http://127.0.0.1:", "0.0.0.0:0": "http://127.0.0.1:", ":0": "http://127.0.0.1:", "127.0.0.2:0": "http://127.0.0.2:",
	} {
		n, err := New(t.Context(), Config{Name: "dot", Listen: listen}, "v1", slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		n.close()
		if got := n.ownURL(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s", listen, got)
		}
	}
}

// The longest key with the largest value that the flags allow comes back from the journal.
func TestLargestEntryIsKept(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	dir := t.TempDir()
	key := registry.Key("/" + strings.Repeat("k", maxMaxKey-1))
	for run := range 2 {
		db, err := disk.Open(dir, disk.Options{})
		if err != nil {
			t.Fatal(err)
		}
		s := registry.New(registry.Options{})
		if err := s.Attach(db); err != nil {
			t.Fatal(err)
		}
		if run == 0 {
			ctx, cancel := context.WithCancel(t.Context())
			kept := make(chan error, 1)
			go func() { kept <- s.Persist(ctx) }()
			if _, err := s.Put(key, registry.PutOptions{Value: strings.Repeat("v", LargestBody)}); err != nil {
				t.Error(err)
			}
			cancel()
			if err := <-kept; err != nil {
				t.Error(err)
			}
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// What clients are told to use is what they can dial.
func TestReachable(t *testing.T) {
	for address, want := range map[string]string{
		"127.0.0.1:4001": "127.0.0.1:4001",
		"[::1]:4001":     "[::1]:4001",
	} {
		tcp, err := net.ResolveTCPAddr("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if got := reachable(tcp); got != want {
			t.Errorf("%s: %s, want %s", address, got, want)
		}
	}
	wildcard, err := net.ResolveTCPAddr("tcp", "0.0.0.0:4001")
	if err != nil {
		t.Fatal(err)
	}
	host, port, err := net.SplitHostPort(reachable(wildcard))
	if err != nil || port != "4001" || net.ParseIP(host) == nil || net.ParseIP(host).IsUnspecified() {
		t.Errorf("0.0.0.0: %s:%s, %v", host, port, err)
	}
}

func TestPlainAdvertisedWithTLS(t *testing.T) {
	t.Parallel()
	log, logger := lbtest.NewLog(t)
	warnOfPlainURLs([]string{"https://a.example:4001", "http://b.example:4001"}, logger)
	const warning = "the advertised URL uses plain HTTP"
	if strings.Count(log.String(), warning) != 1 || !log.Has(warning, "http://b.example:4001") {
		t.Errorf("log:\n%s", log)
	}
}
