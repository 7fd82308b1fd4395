//go:build !linux

package procs

import "errors"

func readConns() (map[Inode]Conn, error) { return nil, errors.ErrUnsupported }

// Shutdown is for Linux only.
func Shutdown(int, int, Inode) error { return errors.ErrUnsupported }
