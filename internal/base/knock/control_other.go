//go:build !linux

package knock

import "syscall"

func control(string, string, syscall.RawConn) error { return nil }
