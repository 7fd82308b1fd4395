package reach

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/serving"
)

func place(port int) Place {
	return Place{"web", netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(port))}
}

// newChecker returns one whose probes have the results of a function.
func newChecker(result func() error) *Checker {
	c := New()
	c.dial = func(context.Context, string, string) (net.Conn, error) {
		conn, _ := net.Pipe()
		return conn, result()
	}
	return c
}

func marked(c *Checker, at Place) serving.Host {
	return c.Mark(serving.View{Hosts: []serving.Host{{Service: at.Service, Addr: at.Addr, State: pool.Up}}}).Hosts[0]
}

// The fault lasts from some time until the end of the first minute. One connection is open at any time.
func TestVerdicts(t *testing.T) {
	for name, tt := range map[string]struct {
		subject            Subject
		fault              error
		from               time.Duration
		reconnects, isDown bool
	}{
		"refused":                    {fault: syscall.ECONNREFUSED, isDown: true},
		"dropped":                    {fault: os.ErrDeadlineExceeded, isDown: true},
		"no route":                   {fault: syscall.ENETUNREACH, isDown: true},
		"prohibited over IPv6":       {fault: syscall.EACCES, from: time.Second, isDown: true},
		"lbsync is confined":         {fault: syscall.EACCES},
		"a short pause":              {fault: os.ErrDeadlineExceeded, from: 55 * time.Second},
		"a full accept queue":        {fault: os.ErrDeadlineExceeded, reconnects: true},
		"busy by its agent":          {fault: os.ErrDeadlineExceeded, subject: Subject{MayBeBusy: true}},
		"only lbsync is shut out":    {fault: syscall.ECONNREFUSED, reconnects: true},
		"only nginx's user connects": {fault: syscall.ECONNREFUSED, reconnects: true, subject: Subject{Users: []uint32{0}}},
		"another user connects":      {fault: syscall.ECONNREFUSED, reconnects: true, subject: Subject{Users: []uint32{33}}, isDown: true},
		"lbsync has no files":        {fault: syscall.EMFILE},
		"UDP":                        {fault: syscall.ECONNREFUSED, subject: Subject{MayDiffer: true}},
		"proxy_bind, reached before": {fault: syscall.ECONNREFUSED, subject: Subject{MayDiffer: true}, from: time.Second, isDown: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			c := newChecker(func() error {
				if age := time.Since(began); age >= tt.from && age < time.Minute {
					return tt.fault
				}
				return nil
			})
			var inode procs.Inode
			c.readNetwork = func() (procs.Network, error) {
				if tt.reconnects {
					inode++
				}
				return procs.Network{Conns: map[procs.Inode]procs.Conn{inode: {Remote: place(1).Addr, Established: true, Outgoing: true}}}, nil
			}
			tt.subject.Place = place(1)
			c.Set([]Subject{tt.subject})
			if got := marked(c, place(1)); got.Unchecked == tt.subject.MayDiffer {
				t.Errorf("%s: before the first probe: %+v", name, got)
			}
			go c.Run(t.Context(), nil)
			for second := 1; second < 60; second++ {
				time.Sleep(time.Second)
				isDown := marked(c, place(1)).Health == "down"
				if isDown != tt.isDown && (isDown || second > 10) {
					t.Fatalf("%s: down is %v after %d s", name, isDown, second)
				}
			}
			time.Sleep(2 * minInterval)
			if got := marked(c, place(1)); got.Health != "" || got.AwaitsCheck() {
				t.Errorf("%s: after the fault: %+v", name, got)
			}
		})
	}
}

func TestCostIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var probes atomic.Int64
		c := newChecker(func() error {
			probes.Add(1)
			return nil
		})
		var subjects []Subject
		for port := range 5000 {
			subjects = append(subjects, Subject{Place: place(port)})
		}
		c.Set(subjects[1:])
		go c.Run(t.Context(), nil)
		time.Sleep(99 * time.Second)
		c.Set(subjects)
		synctest.Wait()
		if probes.Load() > 100*200 || marked(c, place(0)).Unchecked {
			t.Errorf("%d probes in 100 s; the new host: %+v", probes.Load(), marked(c, place(0)))
		}
	})
}
