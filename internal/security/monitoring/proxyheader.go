package monitoring

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"net"
)

// A PROXY header of version 1 is a line. One of version 2 has a fixed part, which ends with the length of the rest.
const (
	v1Start     = "PROXY "
	v2Start     = "\r\n\r\n\x00\r\nQUIT\n"
	v2FixedSize = 16
	// maxV1 is the longest line that is accepted. The protocol allows 107 bytes.
	maxV1 = 128
)

// A proxyListener lets each connection begin with a PROXY header, as a cloud's health checks may. The header is skipped, not read:
// anybody can send one, so its address means nothing.
type proxyListener struct{ *net.TCPListener }

func (l proxyListener) Accept() (net.Conn, error) {
	c, err := l.AcceptTCP()
	if err != nil {
		return nil, err
	}
	return &proxyConn{TCPConn: c, reader: bufio.NewReaderSize(c, maxV1)}, nil
}

// A proxyConn skips the header in its first Read, so that the server's time limits cover that.
type proxyConn struct {
	*net.TCPConn
	reader   *bufio.Reader
	hasBegun bool
}

func (c *proxyConn) Read(p []byte) (int, error) {
	if !c.hasBegun {
		c.hasBegun = true
		if err := skipProxyHeader(c.reader); err != nil {
			return 0, err
		}
	}
	return c.reader.Read(p)
}

// skipProxyHeader waits for as many bytes as the shortest HTTP request has.
func skipProxyHeader(r *bufio.Reader) error {
	start, err := r.Peek(v2FixedSize)
	switch {
	case bytes.HasPrefix(start, []byte(v1Start)):
		_, err = r.ReadSlice('\n')
	case err == nil && bytes.HasPrefix(start, []byte(v2Start)):
		_, err = r.Discard(v2FixedSize + int(binary.BigEndian.Uint16(start[v2FixedSize-2:])))
	}
	return err
}
