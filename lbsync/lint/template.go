package lint

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/base/stall"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// A Balancer makes files from pools and checks them.
type Balancer interface {
	// Kind is the balancer's name.
	Kind() string
	// Render returns the whole file for the pools, in their order.
	Render(pools []pool.Pool) ([]byte, error)
	// CheckCandidate has the balancer check the file at path, which is not in place yet, and CheckInstalled the one in place.
	CheckCandidate(ctx context.Context, path string) error
	CheckInstalled(ctx context.Context) error
}

// A Template is one of the operator's, as a balancer uses it.
type Template struct {
	Balancer
	// Config is the path of the file that is made from it.
	Config string
	// Services are the pools in that file.
	Services []string
	Hints    Hints
}

// Hints are what a balancer's package knows about templates of the operator's.
type Hints struct {
	// ServerLine is a server's line as it should be.
	ServerLine string
	// Check tells what else a rendered file lacks; nil finds nothing.
	Check func(file []byte) error
	// Refusals are lines that mend a template, by the words with which the balancer refuses its file.
	Refusals map[string]string
}

// errNotInstalled means that the program of the check command is missing.
var errNotInstalled = errors.New("the load balancer is not installed")

// sampleServers returns one server of each kind, with other addresses for each number. The first is up.
func sampleServers(number int) []pool.Server {
	ip4 := func(last byte) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{198, 18, byte(number), last}), 80)
	}
	ip6 := netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 14: byte(number), 15: 1})
	return []pool.Server{
		{Addr: ip4(1), State: pool.Up, Weight: pool.DefaultWeight},
		{
			Addr: ip4(2), State: pool.Up, Weight: 1, MaxConn: 100, SlowStart: 30 * time.Second,
			Zone: "a", InstanceID: "i-1", Key: "fe1", Tags: "canary=true",
		},
		{Addr: ip4(3), State: pool.Drain, Weight: pool.DefaultWeight},
		{Addr: ip4(4), State: pool.Down, Weight: pool.DefaultWeight},
		{Addr: netip.AddrPortFrom(ip6, 65535), State: pool.Up, Weight: pool.MaxWeight, Backup: true},
	}
}

// orSample returns the services, or one if there are none: those below a prefix such as /services/* may not be there yet.
func orSample(services []string) []string {
	if len(services) == 0 {
		return []string{"frontends"}
	}
	return services
}

// samplePools makes a pool for each service.
func samplePools(services []string, servers func(number int) []pool.Server) []pool.Pool {
	pools := make([]pool.Pool, len(services))
	for i, name := range services {
		pools[i] = pool.Pool{Name: name, Servers: servers(i)}
	}
	return pools
}

// Try renders pools with no, one and several servers, so that a template that cannot work fails at the start and not when
// the first unusual host appears.
func Try(b Balancer, services []string) error {
	services = orSample(services)
	all := sampleServers(0)
	for _, n := range []int{0, 1, len(all)} {
		pools := samplePools(services, func(int) []pool.Server { return all[:n] })
		text, err := b.Render(pools)
		if err == nil {
			err = cmp.Or(Text(text), Servers(text, pools))
		}
		if err != nil {
			return fmt.Errorf("%s template, tested with %d servers: %w", b.Kind(), n, err)
		}
	}
	return nil
}

// Check finds mistakes with which a template works at first, and fails or misleads later. It also has the balancer check what the
// template makes of sample servers; asked is false if the balancer is not installed here. Call it before the balancer is in use.
func (t Template) Check(ctx context.Context) (faults []error, asked bool) {
	t.Services = orSample(t.Services)
	all := samplePools(t.Services, sampleServers)
	text, err := t.Render(all)
	if err != nil {
		return []error{err}, true
	}
	faults = []error{Servers(text, all), t.checkStates()}
	if t.Hints.Check != nil {
		faults = append(faults, t.Hints.Check(text))
	}
	none := samplePools(t.Services, func(int) []pool.Server { return nil })
	refusals := []error{t.checkSample(ctx, "servers of all kinds", all), t.checkSample(ctx, "services without servers", none)}
	if asked = !errors.Is(refusals[0], errNotInstalled); asked {
		faults = append(faults, refusals...)
	}
	return slices.DeleteFunc(faults, func(err error) bool { return err == nil }), asked
}

// checkStates returns an error if the lines of a server are the same whether it is up or not.
func (t Template) checkStates() error {
	lines := map[pool.State]map[string][]string{}
	for _, state := range []pool.State{pool.Up, pool.Drain, pool.Down} {
		pools := samplePools(t.Services, func(number int) []pool.Server {
			servers := sampleServers(number)[:2]
			servers[1].State = state
			return servers
		})
		text, err := t.Render(pools)
		if err != nil {
			return err
		}
		lines[state] = linesOfSecondServers(text)
	}
	for i, name := range t.Services {
		ip := sampleServers(i)[1].Addr.Addr().String()
		for _, state := range []pool.State{pool.Drain, pool.Down} {
			if up := lines[pool.Up][ip]; up != nil && slices.Equal(lines[state][ip], up) {
				return fmt.Errorf("%s: a server with \"state\":%q has the same line as one that is up, so it still gets requests; write %s",
					name, state, t.Hints.ServerLine)
			}
		}
	}
	return nil
}

// secondServer matches the address of the second of [sampleServers].
var secondServer = regexp.MustCompile(`198\.18\.[0-9]+\.2`)

// linesOfSecondServers returns, by address, the lines that have the second sample server of a service, without comments.
func linesOfSecondServers(file []byte) map[string][]string {
	found := map[string][]string{}
	for line := range strings.Lines(string(file)) {
		line, _, _ = strings.Cut(line, "#")
		for _, ip := range secondServer.FindAllString(line, -1) {
			found[ip] = append(found[ip], strings.TrimSpace(line))
		}
	}
	return found
}

// checkSample has the balancer check the file of sample pools.
func (t Template) checkSample(ctx context.Context, what string, pools []pool.Pool) error {
	text, err := t.Render(pools)
	if err != nil {
		return err
	}
	var path string
	samples := t.Config + sampleSuffix
	if err := stall.Overdue(samples, "write"); err != nil { // The removal of that one must stay in line.
		return err
	}
	defer func() { _ = stall.Save(samples, func() error { return os.Remove(path) }) }() // It is only a sample.
	err = stall.Do(samples, "write", func() (err error) {
		path, err = writeSample(t.Config, text)
		return err
	})
	if err != nil {
		return err
	}
	err = t.CheckCandidate(ctx, path)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		return errNotInstalled
	}
	for words, line := range t.Hints.Refusals {
		if strings.Contains(err.Error(), words) {
			return fmt.Errorf("%s rejects the template's output for %s; %s (%w)", t.Kind(), what, line, err)
		}
	}
	return fmt.Errorf("%s rejects the template's output for %s: %w", t.Kind(), what, err)
}

const sampleSuffix = ".rollcall-sample-*"

// writeSample writes a file beside the target's, where the balancer can read it, or else into the directory for temporary files.
func writeSample(config string, text []byte) (path string, err error) {
	name := "." + filepath.Base(config) + sampleSuffix
	f, err := os.CreateTemp(filepath.Dir(config), name)
	if err != nil {
		f, err = os.CreateTemp("", name)
	}
	if err != nil {
		return "", fmt.Errorf("sample: %w", err)
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}

// Present has a balancer check its whole configuration with the file in place. It returns nil if there is no such file, or no balancer.
func Present(ctx context.Context, b Balancer, path string) error {
	text, err := smallfile.ReadBalancer(path)
	if err != nil || len(bytes.TrimSpace(text)) == 0 {
		return nil //nolint:nilerr // lbsync makes the file, or says why it cannot.
	}
	if err = b.CheckCandidate(ctx, path); err == nil {
		err = b.CheckInstalled(ctx)
	}
	if err != nil && config.NotRun(err) {
		return nil
	}
	return err
}
