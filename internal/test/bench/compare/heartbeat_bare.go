package compare

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"sync"
	"sync/atomic"

	"rollcall/internal/test/bench/measure"
	"rollcall/registry/client"
)

// BareTLSCommand is the first argument that makes this program the bare TLS server.
const BareTLSCommand = "bare-tls"

// BareTLS reads each request and sends a fixed response, until ctx ends. It checks nothing and has no time-outs. The directory has
// a node's certificate.
func BareTLS(ctx context.Context, listen, dir string) error {
	server := &http.Server{
		Addr: listen, TLSConfig: &tls.Config{ClientAuth: tls.RequestClientCert},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // The client notices a failure.
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, `{"action":"set"}`)
		}),
	}
	context.AfterFunc(ctx, func() { server.Close() })
	err := server.ListenAndServeTLS(dir+"/cert.pem", dir+"/key.pem")
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

// A bareSide has a bare TLS server for each node, and a client for each host of the crowd. These send only heartbeats.
type bareSide struct {
	servers    []*measure.Process
	urls       []string
	clients    sync.WaitGroup
	heartbeats atomic.Int64
}

// start runs the servers and the clients until ctx ends.
func (b *bareSide) start(ctx context.Context, s *site) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	for i, node := range s.cluster.Nodes {
		address := fmt.Sprint("127.0.0.1:", 700+i)
		server, err := s.run(ctx, fmt.Sprint("bare", i), "%s %s %s %s", self, BareTLSCommand, address, node.Path("var/lib/rollcall/node"))
		if err != nil {
			return err
		}
		err = server.WaitReady(ctx, func() error {
			_, err := s.scrape(ctx, "https://"+address)
			return err
		})
		if err != nil {
			return err
		}
		b.servers = append(b.servers, server)
		b.urls = append(b.urls, "https://"+address)
	}
	for i := range s.crowdSize {
		if err := b.startClient(ctx, s, i); err != nil {
			return err
		}
	}
	return nil
}

func (b *bareSide) startClient(ctx context.Context, s *site, i int) error {
	c, err := client.New([]string{b.urls[i%len(b.urls)]}, client.Options{TLS: s.cluster.TLS})
	if err != nil {
		return err
	}
	key, value := crowdEntry(i, s.cluster.Prefix(crowdServices[0]), s.crowdIP(i))
	_, err = c.Set(ctx, key, value, client.SetOptions{TTL: ttl}) // One handshake at a time overloads nothing.
	if err != nil {
		return err
	}
	registration, err := c.NewRegistration(key, value, client.RegisterOptions{TTL: ttl, ShortResponses: true, OnHeartbeat: b.count})
	if err != nil {
		return err
	}
	b.clients.Go(func() {
		defer c.Close()
		if measure.Pause(ctx, rand.N(ttl/3)) == nil {
			_ = registration.KeepAlive(ctx) // The server refuses nothing.
		}
	})
	return nil
}

func (b *bareSide) count(err error) {
	if err == nil {
		b.heartbeats.Add(1)
	}
}

func (b *bareSide) answered() (float64, error) { return float64(b.heartbeats.Load()), nil }
