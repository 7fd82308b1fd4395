//go:build !linux

package child

import "syscall"

// Attributes are none: only Linux ties a child's life to its parent's.
func Attributes() *syscall.SysProcAttr { return nil }

// AdoptOrphans does nothing: the first process waits for them.
func AdoptOrphans() {}
