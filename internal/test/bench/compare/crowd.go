package compare

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/lbtest/ports"
)

// maxCrowd is how many hosts send heartbeats, unless a day chooses fewer.
const maxCrowd = 5000

// crowdServices are two, because HAProxy's round robin takes 4,095 hosts.
var crowdServices = []string{"a", "b"}

// crowdPort is where all of them listen.
const crowdPort = 8081

var crowded = []day{
	{"5,000 hosts send heartbeats for a minute: the three nodes", (*site).heartbeats},
	{"one host is replaced beside these 5,000", (*site).oneMore},
}

// withCrowd has the crowd send its heartbeats during some work, which begins when all have done so a few times.
func (s *site) withCrowd(ctx context.Context, work func() error) error {
	const workers = 50
	beating, stop := context.WithCancel(ctx)
	defer stop()
	var group errgroup.Group
	var registering sync.WaitGroup
	registering.Add(workers)
	for worker := range workers {
		group.Go(func() (err error) {
			registered := sync.OnceFunc(registering.Done)
			defer registered()
			for round := 0; err == nil && beating.Err() == nil; round++ {
				for i, began := worker, time.Now(); i < s.crowdSize && err == nil && measure.Pause(beating, time.Until(began.Add(time.Duration(i+workers-worker)*ttl/3/time.Duration(s.crowdSize)))) == nil; i += workers {
					err = s.system.beat(ctx, i, crowdServices[i%2], s.crowdIP(i), round == 0 && !s.hasCrowd)
				}
				registered()
			}
			return err
		})
	}
	registering.Wait()
	warmUp := checkInPeriod
	if s.hasCrowd {
		warmUp = 0 // It continues from the previous day.
	}
	err := errors.Join(measure.Pause(ctx, warmUp), work())
	stop()
	err = errors.Join(err, group.Wait())
	s.hasCrowd = true
	return err
}

func (s *site) crowdIP(i int) string { return fmt.Sprintf("%s.%d.%d", s.net, 100+i/250, 1+i%250) }

// withServingCrowd is withCrowd with hosts that pass a load balancer's checks.
func (s *site) withServingCrowd(ctx context.Context, work func() error) error {
	server, err := ports.Serve(ctx, fmt.Sprint(":", crowdPort), http.NotFoundHandler())
	if err != nil {
		return err
	}
	defer server.Close()
	return s.withCrowd(ctx, work)
}

// heartbeats counts the bytes on the loopback, so it runs before there is a load balancer.
func (s *site) heartbeats(ctx context.Context) (found string, err error) {
	err = s.withCrowd(ctx, func() error {
		used, err := measure.During(func() error { return measure.Pause(ctx, time.Minute) }, cpuOf(s.nodes...), cpuOf(s.processes...), loopbackBytes)
		if err != nil {
			return err
		}
		memory, err := memoryOf(s.nodes...)
		found = fmt.Sprintf("%.1f s of CPU; %.0f MB; %.0f MB sent", used[0], memory/1e6, used[2]/1e6)
		if len(s.processes) > len(s.nodes) {
			found += fmt.Sprintf("; agents %.1f s", used[1]-used[0])
		}
		return err
	})
	return found, err
}

// oneMore says how long a new host waits, and what its coming and another's going cost the load balancer and the program beside it.
func (s *site) oneMore(ctx context.Context) (found string, err error) {
	err = s.withServingCrowd(ctx, func() (err error) {
		found, err = underLoad((*site).timeReplacements)(s, ctx)
		return err
	})
	return found, err
}

func (s *site) timeReplacements(ctx context.Context) (string, error) {
	const rest = 30 * time.Second
	if err := s.awaitCrowd(ctx); err != nil {
		return "", err
	}
	cpu := cpuOf(s.balancer, s.beside)
	idle, err := measure.During(func() error { return measure.Pause(ctx, rest) }, cpu)
	if err != nil {
		return "", err
	}
	began, times := time.Now(), make([]time.Duration, poolSize)
	used, err := measure.During(func() (err error) {
		for machine := 0; machine < poolSize && err == nil; machine++ {
			times[machine], err = s.replace(ctx, machine, patience)
			err = errors.Join(err, measure.Pause(ctx, time.Second))
		}
		return err
	}, cpu)
	if err != nil {
		return "", err
	}
	each := (used[0] - idle[0]*time.Since(began).Seconds()/rest.Seconds()) / poolSize
	return fmt.Sprintf("served after %.0f ms; %.1f s of CPU", measure.Percentile(times, 50), each), nil
}

// awaitCrowd waits until the load balancer has all of the crowd and has checked it. Its services can come later than web.
func (s *site) awaitCrowd(ctx context.Context) error {
	err := measure.Until(ctx, time.Second, patience, "the crowd", func() error {
		pools, err := s.system.pools(ctx)
		if n := strings.Count(pools, fmt.Sprint(":", crowdPort)); n < s.crowdSize {
			return errors.Join(err, fmt.Errorf("the load balancer has %d", n))
		}
		return nil
	})
	return errors.Join(err, measure.Pause(ctx, grace))
}

// cpuOf returns a counter of the seconds that programs have used, with all that they have started.
func cpuOf(programs ...*measure.Process) func() (float64, error) {
	return func() (seconds float64, err error) {
		all, err := procfs.AllProcs()
		family := map[int]bool{}
		for _, p := range programs {
			family[p.PID()] = true
		}
		for _, p := range all {
			if stat, err := p.Stat(); err == nil && (family[p.PID] || family[stat.PPID]) { // Others are short, and count when they have ended.
				seconds += stat.CPUTime() + float64(stat.CUTime+stat.CSTime)/100
			}
		}
		return seconds, err
	}
}

// memoryOf returns the sum of the programs' RSS in bytes.
func memoryOf(programs ...*measure.Process) (sum float64, err error) {
	for _, p := range programs {
		now, _, unread := p.Memory()
		sum, err = sum+now, errors.Join(err, unread)
	}
	return sum, err
}

func loopbackBytes() (float64, error) {
	self, err := procfs.Self()
	if err != nil {
		return 0, err
	}
	devices, err := self.NetDev()
	return float64(devices["lo"].TxBytes), err
}
