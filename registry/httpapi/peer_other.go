//go:build !linux

package httpapi

import (
	"net"
	"time"
)

// hasLeft does not know: only what net/http sees ends a watch here.
func hasLeft(net.Conn) bool { return false }

// isStale does not know.
func isStale(net.Conn, time.Duration) bool { return false }

// giveUpAfter leaves the system's time-outs as they are.
func giveUpAfter(net.Conn, time.Duration) {}
