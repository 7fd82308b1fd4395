package store

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
	"rollcall/registry/client"
)

const (
	// requestTimeout is far beyond what any answer takes on a healthy server.
	requestTimeout = time.Minute
	// writers is how many connections fill a server: enough for etcd to share its disk syncs.
	writers = 64
)

// A request is one call of the keys API.
type request struct {
	method string
	path   string // from /v2/keys on
	form   string // body; empty for none
}

func putRequest(path, form string) request { return request{http.MethodPut, path, form} }
func getRequest(path string) request       { return request{http.MethodGet, path, ""} }

// A wire is a kept-alive connection that does one request at a time. It speaks HTTP by itself: an http.Client would cost
// about as much as the servers do.
type wire struct {
	net.Conn

	reader *bufio.Reader
	buf    []byte
}

func (s *server) dial(ctx context.Context) (*wire, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.client)
	if err != nil {
		return nil, err
	}
	// Thousands of connections would stay with the kernel for a minute after their end.
	_ = conn.(*net.TCPConn).SetLinger(0)
	return &wire{Conn: conn, reader: bufio.NewReaderSize(conn, 4096)}, nil
}

// write sends a request.
func (w *wire) write(r request) error {
	b := w.buf[:0]
	b = append(b, r.method...)
	b = append(b, ' ')
	b = append(b, r.path...)
	b = append(b, " HTTP/1.1\r\nHost: registry\r\n"...)
	if r.form != "" {
		b = append(b, "Content-Type: application/x-www-form-urlencoded\r\nContent-Length: "...)
		b = strconv.AppendInt(b, int64(len(r.form)), 10)
		b = append(b, "\r\n"...)
	}
	b = append(b, "\r\n"...)
	b = append(b, r.form...)
	w.buf = b
	_, err := w.Write(b)
	return err
}

// read returns the body of an answer. Any status but 200 and 201 is an error.
func (w *wire) read() ([]byte, error) {
	if err := w.SetReadDeadline(time.Now().Add(requestTimeout)); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(w.reader, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // It has been read.
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusCreated {
		err = fmt.Errorf("%s: %.200s", resp.Status, body)
	}
	return body, err
}

func (w *wire) do(r request) ([]byte, error) {
	if err := w.write(r); err != nil {
		return nil, err
	}
	body, err := w.read()
	if err != nil {
		err = fmt.Errorf("%s %s: %w", r.method, r.path, err)
	}
	return body, err
}

// send does one request on a connection of its own.
func (s *server) send(ctx context.Context, r request) ([]byte, error) {
	w, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = w.Close() }() // The answer is here.
	return w.do(r)
}

// ask is send for the keys API.
func (s *server) ask(ctx context.Context, r request) (client.Response, error) {
	body, err := s.send(ctx, r)
	if err != nil {
		return client.Response{}, err
	}
	return parseAnswer(body)
}

func parseAnswer(body []byte) (a client.Response, err error) {
	if err := json.Unmarshal(body, &a); err != nil {
		return a, fmt.Errorf("parse answer: %w", err)
	}
	if a.Node == nil {
		return a, fmt.Errorf("parse answer: no node in %.200s", body)
	}
	return a, nil
}

// wires are connections to some servers, spread evenly: the i-th is to server i modulo their number.
type wires []*wire

func dialAll(ctx context.Context, servers []*server, each int) (wires, error) {
	var all wires
	for range each {
		for _, s := range servers {
			w, err := s.dial(ctx)
			if err != nil {
				return nil, errors.Join(err, all.Close())
			}
			all = append(all, w)
		}
	}
	return all, nil
}

// Close closes all of them.
func (all wires) Close() error {
	var errs []error
	for _, w := range all {
		errs = append(errs, w.Close())
	}
	return errors.Join(errs...)
}

// pace does requests at a steady rate until ctx ends: see measure.Pace.
func (all wires) pace(ctx context.Context, rate int, of func(i int) request) ([]measure.Timing, error) {
	return measure.Pace(ctx, rate, len(all), func(k, i int) error { _, err := all[k].do(of(i)); return err })
}

// paceFor is pace for some time.
func (all wires) paceFor(ctx context.Context, d time.Duration, rate int, of func(i int) request) ([]measure.Timing, error) {
	turn, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	timings, err := all.pace(turn, rate, of)
	return timings, errors.Join(err, ctx.Err())
}

// doAll does n requests as fast as the connections can, request i on connection i modulo their number.
func (all wires) doAll(ctx context.Context, n int, of func(i int) request) error {
	group, ctx := errgroup.WithContext(ctx)
	for k, w := range all {
		group.Go(func() error {
			for i := k; i < n && ctx.Err() == nil; i += len(all) {
				if _, err := w.do(of(i)); err != nil {
					return err
				}
			}
			return ctx.Err()
		})
	}
	return group.Wait()
}

// fill does n requests at some servers, request i at server i modulo their number.
func fill(ctx context.Context, servers []*server, n int, of func(i int) request) error {
	conns, err := dialAll(ctx, servers, writers/len(servers))
	if err != nil {
		return err
	}
	defer func() { _ = conns.Close() }() // All answers are here.
	return conns.doAll(ctx, n, of)
}
