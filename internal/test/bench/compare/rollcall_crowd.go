package compare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/healthcheck"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/pki"
	"rollcall/internal/test/bench/measure"
	"rollcall/registry/client"
)

// checkInPeriod is the longest time between two check-ins of a joined machine.
const checkInPeriod = time.Minute

// beat costs the nodes what an agent does: each host has its own certificate and its own connection, watches for waits, and checks in.
func (r *rollcall) beat(ctx context.Context, i int, service, ip string, isFirst bool) (err error) {
	key, value := crowdEntry(i, r.cluster.Prefix(service), ip)
	if net.ParseIP(ip) == nil { // A host can only register its own address, so an invalid one takes an administrator.
		_, err = r.admin.Set(ctx, key, value, client.SetOptions{TTL: ttl})
		return err
	}
	if isFirst {
		all := r.cluster.Endpoints()
		endpoints := slices.Concat(all[i%len(all):], all[:i%len(all)])
		files, err := r.enrollHost(ctx, filepath.Base(key), service, endpoints)
		if err != nil {
			return err
		}
		if r.crowd[i], err = connectFrom(ip, files, endpoints); err != nil {
			return err
		}
		go checkIn(ctx, files, endpoints)
		go watchForWaits(ctx, r.crowd[i], key)
	}
	_, err = r.crowd[i].Set(ctx, key, value, client.SetOptions{TTL: ttl})
	return err
}

// enrollHost gets a certificate as "registry join" does, without a process for each host.
func (r *rollcall) enrollHost(ctx context.Context, name, service string, endpoints []string) (client.TLSFiles, error) {
	dir := filepath.Join(r.dir, name)
	files := client.TLSFiles{CACert: r.cluster.Nodes[0].Path("etc/rollcall/ca.pem"), Cert: dir + "/cert.pem", Key: dir + "/key.pem"}
	token, err := r.crowdToken()
	if err != nil {
		return files, err
	}
	key, err := pki.NewKey()
	if err != nil {
		return files, err
	}
	answer, err := enroll.Request{Token: token, Name: name, Service: service, Key: key}.Join(ctx, endpoints)
	if err != nil {
		return files, err
	}
	return files, errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(files.Key, key, 0o600), os.WriteFile(files.Cert, []byte(answer.Certificate), 0o600))
}

func (r *rollcall) createCrowdToken(ctx context.Context) (enroll.Secret, error) {
	out, err := r.cluster.Run(ctx, "token", "create", "--role=host", "--reusable", "--service="+strings.Join(crowdServices, ","))
	if err != nil {
		return enroll.Secret{}, err
	}
	_, token, _ := strings.Cut(out, "--token ")
	token, _, _ = strings.Cut(token, " ")
	return enroll.ParseSecret(token)
}

// connectFrom returns a client that calls from a host's address, which is the only one that the access rules let it register.
func connectFrom(ip string, files client.TLSFiles, endpoints []string) (*client.Client, error) {
	conf, err := files.Config()
	if err != nil {
		return nil, err
	}
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
	return client.New(endpoints, client.Options{Transport: &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: conf}})
}

// watchForWaits keeps the watch of an agent open until ctx ends.
func watchForWaits(ctx context.Context, c *client.Client, key string) {
	for measure.Pause(ctx, ttl/3) == nil {
		_, _ = c.Watch(healthcheck.Key(key), client.WatchOptions{Passive: true}).Next(ctx) // Nobody asks about the crowd.
	}
}

// checkIn starts a host's check-ins at a random time, as in a fleet that has run for a while. They end with ctx.
func checkIn(ctx context.Context, files client.TLSFiles, endpoints []string) {
	if measure.Pause(ctx, rand.N(checkInPeriod)) == nil {
		renewer := enroll.NewRenewer(slog.Default(), nil)
		renewer.Use(map[client.TLSFiles][]string{files: endpoints})
		renewer.Start(ctx)
	}
}

// resourceDay measures what Rollcall's processes use with a crowd of a size, without visitors.
func resourceDay(hosts int) day {
	return day{fmt.Sprint(hosts, " joined hosts: % of a core, RSS"), func(s *site, ctx context.Context) (found string, err error) {
		s.crowdSize = hosts
		err = s.withServingCrowd(ctx, func() error {
			if err := errors.Join(s.settle(ctx), s.awaitCrowd(ctx)); err != nil {
				return err
			}
			idle, err1 := s.resources(ctx)
			scraped, err2 := s.resourcesWhenScraped(ctx)
			found = idle + "; " + scraped
			return errors.Join(err1, err2)
		})
		return found, err
	}}
}

func (s *site) resources(ctx context.Context) (string, error) {
	last := s.processes[len(s.processes)-1] // an agent of web
	used, err := measure.During(func() error { return measure.Pause(ctx, checkInPeriod) }, cpuOf(s.nodes...), cpuOf(s.beside), cpuOf(last), cpuOf(s.balancer))
	nodes, nodesErr := memoryOf(s.nodes...)
	lbsync, lbsyncErr := memoryOf(s.beside)
	agent, agentErr := memoryOf(last)
	if err := errors.Join(err, nodesErr, lbsyncErr, agentErr); err != nil {
		return "", err
	}
	percent, n := 100/checkInPeriod.Seconds(), float64(len(s.nodes))
	return fmt.Sprintf("each node %.1f %%, %.0f MB; lbsync %.1f %%, %.0f MB; an agent %.1f %%, %.0f MB; HAProxy %.1f %%",
		used[0]*percent/n, nodes/1e6/n, used[1]*percent, lbsync/1e6, used[2]*percent, agent/1e6, used[3]*percent), nil
}

const scrapeInterval = 15 * time.Second

// resourcesWhenScraped measures the nodes for another minute, in which each scrape makes them judge the cluster.
func (s *site) resourcesWhenScraped(ctx context.Context) (string, error) {
	var times []time.Duration
	used, err := measure.During(func() (err error) {
		for range checkInPeriod / scrapeInterval {
			next := time.Now().Add(scrapeInterval)
			for _, url := range s.cluster.Endpoints() {
				began := time.Now()
				err = errors.Join(err, s.scrape(ctx, url))
				times = append(times, time.Since(began))
			}
			err = errors.Join(err, measure.Pause(ctx, time.Until(next)))
		}
		return err
	}, cpuOf(s.nodes...))
	if err != nil {
		return "", err
	}
	memory, err := memoryOf(s.nodes...)
	n := float64(len(s.nodes))
	percent := used[0] * 100 / checkInPeriod.Seconds() / n
	return fmt.Sprintf("a scraped node %.1f %%, %.0f MB; a scrape %.0f ms", percent, memory/1e6/n, measure.Percentile(times, 50)), err
}

func (s *site) scrape(ctx context.Context, node string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, node+"/metrics", http.NoBody)
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{TLSClientConfig: s.cluster.TLS, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}
