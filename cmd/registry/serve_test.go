package main

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/registry"
)

func TestServeRefusesWhatItCannotDo(t *testing.T) {
	busy, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	for _, tt := range []struct {
		args []string
		want string
	}{
		{[]string{"--listen", "nonsense"}, "client port:"},
		{[]string{"--listen", busy.Addr().String()}, "address already in use"},
		{[]string{nodetest.AnyPort, "--data-dir", "/dev/null/x"}, "data directory:"},
		{[]string{nodetest.AnyPort, "--max-body", "lots"}, "--max-body"},
		{[]string{nodetest.AnyPort, "--max-body", "0"}, "--max-body 0: must be from 1 to 8388608"},
		{[]string{nodetest.AnyPort, "--max-body", "8388609"}, "--max-body 8388609: must be from 1 to 8388608"},
		{[]string{nodetest.AnyPort, "--max-body", "-1"}, "--max-body -1: must be from 1 to 8388608"},
		{[]string{nodetest.AnyPort, "--advertise", "fe.example:4001"}, `--advertise "fe.example:4001": must be a URL`},
		{[]string{nodetest.AnyPort, "--advertise", "http://fe.example:4001,http://"}, `--advertise "http://": must be a URL`},
		{[]string{nodetest.AnyPort, "--advertise", "ftp://fe.example"}, `--advertise "ftp://fe.example": must be a URL`},
		{[]string{nodetest.AnyPort, "--debug-listen", "nonsense"}, "debug port:"},
		{[]string{nodetest.AnyPort, "--debug-listen", busy.Addr().String()}, "address already in use"},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second) // ends a node that does run
		got := runCommand(ctx, testEnv(append([]string{"serve"}, tt.args...)))
		cancel()
		if got.code != exitFailure || !strings.Contains(got.stderr, tt.want) {
			t.Errorf("%v: exit %d, %q; want %q", tt.args, got.code, got.stderr, tt.want)
		}
	}
}

// Wrong settings end a start with a sentence about the flag or the file.
func TestGossipSettingsAreChecked(t *testing.T) {
	t.Parallel()
	write := func(text string) string {
		name := filepath.Join(t.TempDir(), "keys")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	good := nodetest.KeyFile(t, "a")
	busy, _ := nodetest.Run(t, nodetest.Joining("dot"))
	gossiping := []string{"--gossip-listen", "127.0.0.1:0"}
	for _, tt := range []struct {
		args []string
		want string
	}{
		{[]string{"--gossip-key-file", good}, "--gossip-key-file: has no effect without --join or --gossip-listen"},
		{[]string{"--gossip-advertise", "10.0.0.1:7946"}, "--gossip-advertise: has no effect without --join or --gossip-listen"},
		{[]string{"--gossip-listen", "nonsense"}, "--gossip-listen: address nonsense: missing port"},
		{[]string{"--gossip-listen", "127.0.0.1:gossip"}, `"127.0.0.1:gossip": the port must be a number`},
		{append(gossiping, "--gossip-advertise", "10.0.0.1"), "--gossip-advertise: address 10.0.0.1: missing port"},
		{append(gossiping, "--join", "10.0.0.1"), "--join: address 10.0.0.1: missing port"},
		{append(gossiping, "--join", "10.0.0.1:7946,"), "--join: empty address"},
		{append(gossiping, "--join", "10.0.0.1:gossip"), `seed: "10.0.0.1:gossip": the port must be a number`},
		{append(gossiping, "--cluster", strings.Repeat("x", 300)), "the cluster name is longer than 255 bytes"},
		{append(gossiping, "--name", strings.Repeat("x", 129)), "the node name must be 1 to 128 bytes"},
		{[]string{"--gossip-listen", busy.GossipAddr()}, "address already in use"},
		{append(gossiping, "--gossip-key-file", "/none/keys"), "key file: open /none/keys: no such file"},
		{append(gossiping, "--gossip-key-file", t.TempDir()), "is a directory"},
		{append(gossiping, "--gossip-key-file", write("")), "no key found"},
		{append(gossiping, "--gossip-key-file", write("# a comment\n\nsecret!\n")), "line 3 is not valid base64"},
		{append(gossiping, "--gossip-key-file", write("c2VjcmV0\n")), "line 1: the key has 6 bytes; it must have 16, 24 or 32"},
	} {
		got := runCommand(t.Context(), testEnv(append([]string{"serve", nodetest.AnyPort}, tt.args...)))
		if got.code != exitFailure || !strings.Contains(got.stderr, tt.want) || strings.Contains(got.stderr, "secret") {
			t.Errorf("%v: exit %d, %q; want %q", tt.args, got.code, got.stderr, tt.want)
		}
	}
	if registry.MaxTag != 31 {
		t.Error("docs/design/replication.md speaks of 31 tags")
	}
}
