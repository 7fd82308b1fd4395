package fastpath

import (
	"bytes"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// response is the answer to one request. It is sent as a whole: when the handler returns, or when it writes as much as its Content-Length
// says.
type response struct {
	conn   *conn
	header http.Header
	status int // 0: not known yet
	body   bytes.Buffer
	head   bytes.Buffer
	closes bool // the connection is closed afterwards
	sent   bool
	err    error // of the connection
}

var responses = sync.Pool{New: func() any { return &response{header: http.Header{}} }}

func (w *response) release() {
	clear(w.header)
	w.body.Reset()
	w.head.Reset()
	w.conn, w.status, w.closes, w.sent, w.err = nil, 0, false, false, nil
	responses.Put(w)
}

// Header implements [http.ResponseWriter].
func (w *response) Header() http.Header { return w.header }

// WriteHeader implements [http.ResponseWriter].
func (w *response) WriteHeader(status int) {
	if w.status == 0 {
		w.status = status
	}
}

// Write implements [http.ResponseWriter].
func (w *response) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	length := w.header["Content-Length"]
	switch {
	case w.sent:
		return 0, http.ErrContentLength
	case length != nil && length[0] == strconv.Itoa(len(b)) && w.body.Len() == 0:
		w.send(b)
		return len(b), w.err
	default:
		return w.body.Write(b)
	}
}

// send sends the answer with one system call, or with two if it is long.
func (w *response) send(body []byte) {
	now := time.Now()
	w.sent = true
	w.writeHead(body, now)
	if w.head.Len()+len(body) <= w.head.Cap() {
		w.head.Write(body)
		body = nil
	}
	w.err = w.conn.write(w.head.Bytes(), body, now)
}

// writeHead writes all up to the body, with the headers that net/http adds.
func (w *response) writeHead(body []byte, now time.Time) {
	w.WriteHeader(http.StatusOK)
	w.head.Grow(bufferSize)
	b := append(w.head.AvailableBuffer(), "HTTP/1.1 "...)
	b = append(strconv.AppendInt(b, int64(w.status), 10), ' ')
	w.head.Write(append(append(b, http.StatusText(w.status)...), "\r\n"...))
	_ = w.header.Write(&w.head) // It is memory.

	b = append(w.head.AvailableBuffer(), "Date: "...)
	b = now.UTC().AppendFormat(b, http.TimeFormat)
	if w.header["Content-Length"] == nil {
		b = strconv.AppendInt(append(b, "\r\nContent-Length: "...), int64(len(body)), 10)
	}
	if w.header["Content-Type"] == nil && len(body) > 0 {
		b = append(append(b, "\r\nContent-Type: "...), http.DetectContentType(body)...)
	}
	saysClose := w.header.Get("Connection") == "close"
	if w.closes = w.closes || saysClose || w.conn.listener.isClosed(); w.closes && !saysClose {
		b = append(b, "\r\nConnection: close"...)
	}
	w.head.Write(append(b, "\r\n\r\n"...))
}
