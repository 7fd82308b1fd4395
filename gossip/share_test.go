package gossip

import (
	"bytes"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"rollcall/internal/test/testenv"
)

// endless is a stream that always has more to read, until it is closed.
type endless struct {
	net.Conn
	from   string
	closed bool
}

func (e *endless) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(e.from), 1))
}

func (e *endless) Close() error {
	e.closed = true
	return nil
}

func (e *endless) Read(b []byte) (int, error) {
	if e.closed {
		return 0, net.ErrClosed
	}
	return len(b), nil
}

// noStreams is a transport that does nothing.
type noStreams struct{ memberlist.NodeAwareTransport }

func (noStreams) PacketCh() <-chan *memberlist.Packet { return nil }
func (noStreams) StreamCh() <-chan net.Conn           { return nil }
func (noStreams) Shutdown() error                     { return nil }

// Whoever floods a node closes its own streams: neither those of other strangers, nor those of members.
func TestFloodOfStreams(t *testing.T) {
	testenv.Long(t)
	const member, joiner, snail = "10.0.0.1", "10.0.0.2", "2001:db8::1"
	tr := newTransport(noStreams{}, func(ip netip.Addr) bool { return ip.String() == member })
	t.Cleanup(func() { _ = tr.Shutdown() })
	open := func(from string) (*conn, *endless) {
		e := &endless{from: from}
		c, err := tr.wrap(e, tr.shareOf(e.RemoteAddr()))
		if err != nil {
			t.Fatal(err)
		}
		return c, e
	}
	var peers []*endless
	for _, from := range []string{member, joiner, joiner, snail} {
		c, e := open(from)
		peers = append(peers, e)
		_, _ = c.Read(make([]byte, 1<<20))
	}
	first := tr.strangers.bytes
	for i := range 3 * maxStrangerStreams { // connections that send nothing, from all over a /64 and from one address
		open(netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 15: byte(i + 2)}).String())
		open("198.51.100.1")
	}
	if got := tr.strangers.streams; got != maxStrangerStreams {
		t.Errorf("strangers have %d streams", got)
	}
	for range 40 { // messages without an end
		c, _ := open("198.51.100.1")
		for range 20 {
			if _, err := c.Read(make([]byte, 1<<20)); err != nil {
				break
			}
		}
		if got := tr.strangers.bytes; got > maxStrangerBytes {
			t.Fatalf("strangers have %d bytes", got)
		}
	}
	for _, p := range peers {
		if flooded := p.from == snail; p.closed != flooded {
			t.Errorf("%s: closed is %v", p.from, p.closed)
		}
	}
	for _, s := range []*share{tr.strangers, tr.members} {
		for _, a := range s.senders {
			for c := range a.streams {
				_ = c.Close()
			}
		}
		if s.bytes != 0 || s.streams != 0 || len(s.senders) != 0 {
			t.Errorf("%d bytes are counted without a stream", s.bytes)
		}
	}
	if first == 0 || tr.strangers.count() == 0 {
		t.Error("nothing was counted")
	}
}

// A node joins while a stranger without the key sends messages without an end.
func TestJoinDuringFlood(t *testing.T) {
	testenv.Long(t)
	key := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(key, []byte("MDEyMzQ1Njc4OWFiY2RlZg==\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	start := func(author uint64, seeds ...string) *Node {
		n, err := New(Config{
			Name: string(rune('a' + author)), Listen: "127.0.0.1:0", Seeds: seeds, KeyFile: key,
			State: newFake(author), Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- n.Run(t.Context()) }()
		t.Cleanup(func() {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
		return n
	}
	first := start(1)
	hostile := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	message := append([]byte("\x0a\x01\x00\x00\x01"), bytes.Repeat([]byte("x"), 16<<20)...)
	for range 12 { // Together twelve times the share of all strangers.
		c, err := hostile.DialContext(t.Context(), "tcp", first.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go c.Write(message) //nolint:errcheck // One byte is missing, and most are cut off.
	}
	for end := time.Now().Add(20 * time.Second); first.Stats().Dropped < 2; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%d streams were closed", first.Stats().Dropped)
		}
	}
	second := start(2, first.Addr())
	select {
	case <-second.Synced():
	case <-time.After(20 * time.Second):
		t.Error(second.Ready())
	}
}
