// Package latency puts distance between a client and a server on one machine, for tests and benchmarks.
//
// On the loopback, a client learns within microseconds that the server has closed an idle connection. On a real network it may send a
// request for a whole round trip before it knows.
package latency

import (
	"context"
	"net"
	"time"
)

// Relay listens on a free port of 127.0.0.1 until ctx ends, and returns that address. It forwards each connection to a server. Bytes and the
// close take half of the round trip in each direction. The server sees the IP of the client.
func Relay(ctx context.Context, server string, roundTrip time.Duration) (string, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() }) // It ends the loop below.
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go connect(ctx, client, server, roundTrip/2)
		}
	}()
	return listener.Addr().String(), nil
}

// connect serves a client until both sides have closed.
func connect(ctx context.Context, client net.Conn, addr string, delay time.Duration) {
	defer func() { _ = client.Close() }() // All is written.
	var dialer net.Dialer
	if ip := client.RemoteAddr().(*net.TCPAddr).IP; !ip.Equal(client.LocalAddr().(*net.TCPAddr).IP) {
		dialer.LocalAddr = &net.TCPAddr{IP: ip}
	}
	server, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }() // All is written.
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		forward(client, server, delay)
	}()
	forward(server, client, delay)
	<-answered
}

// A segment is on its way. One without data is the close.
type segment struct {
	data []byte
	due  time.Time
}

// window is how many segments can be on their way in one direction.
const window = 64

// forward copies one direction.
func forward(to, from net.Conn, delay time.Duration) {
	line := make(chan segment, window)
	go func() {
		defer close(line)
		for {
			data := make([]byte, 4096)
			n, err := from.Read(data) // A TCP connection returns no data with an error.
			line <- segment{data[:n], time.Now().Add(delay)}
			if err != nil {
				return
			}
		}
	}()
	for s := range line {
		time.Sleep(time.Until(s.due))
		if len(s.data) > 0 {
			_, _ = to.Write(s.data) // If the receiver has closed, the other direction tells the sender.
		}
	}
	_ = to.(*net.TCPConn).CloseWrite() // The same.
}
