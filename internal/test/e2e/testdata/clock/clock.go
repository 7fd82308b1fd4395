package main

import (
	"os"
	"strconv"
	"sync/atomic"
	"time"
	_ "unsafe" // for go:linkname
)

// The clock is in assembly, because cgo would compile most packages again.
var (
	wrongClock  uintptr      // the address of a replacement for clock_gettime
	clockOffset atomic.Int64 // the seconds that it adds
)

// Go reads the clock with the function that this variable holds: the kernel's, until wrongClock takes its place.
//
//go:linkname vdsoClockgettimeSym runtime.vdsoClockgettimeSym
var vdsoClockgettimeSym uintptr

func init() {
	name := os.Getenv("TEST_CLOCK_OFFSET")
	read := func() {
		text, err := os.ReadFile(name)
		if n, bad := strconv.ParseInt(string(text), 10, 64); err == nil && bad == nil {
			clockOffset.Store(n)
		}
	}
	read()
	atomic.StoreUintptr(&vdsoClockgettimeSym, wrongClock)
	go func() {
		for {
			time.Sleep(10 * time.Millisecond)
			read()
		}
	}()
}
