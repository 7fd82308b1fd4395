// Package knock finds out whether a server accepts connections, without a connection that the server sees. Databases shut out clients
// that connect and say nothing too often.
package knock

import "net"

// NewDialer returns a dialer for connections that are closed at once. On Linux the last packet of the handshake waits for data, and
// the reset at the end comes before it.
func NewDialer() *net.Dialer { return &net.Dialer{KeepAlive: -1, Control: control} }
