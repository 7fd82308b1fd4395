//go:build !linux

package ownaddr

import (
	"net/netip"
	"syscall"
)

// PreferStable is a [net.Dialer.Control] that has an effect only on Linux.
func PreferStable(_, _ string, _ syscall.RawConn) error { return nil }

// unstable is empty: only Linux is asked for the state of addresses.
func unstable() map[netip.Addr]string { return nil }

// bridges is empty: only Linux is asked for the kinds of interfaces.
func bridges() map[int]bool { return nil }
