package compare

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/internal/test/bench/measure"
	"rollcall/registry/client"
)

const (
	// checkInPeriod is the longest time between two check-ins of a joined machine, and meanCheckInPeriod the average.
	checkInPeriod     = time.Minute
	meanCheckInPeriod = 54 * time.Second
	// maxStarting is how many hosts of the crowd start at a time. The handshakes of more would make the others' heartbeats time out.
	maxStarting = 4
)

// beat joins a host the first time, and runs the agent's code for it until ctx ends. That sends all heartbeats by itself.
func (r *rollcall) beat(ctx context.Context, i int, service, ip string, isFirst bool) error {
	key, value := crowdEntry(i, r.cluster.Prefix(service), ip)
	if net.ParseIP(ip) == nil { // A host can only register its own address, so an invalid one takes an administrator.
		_, err := r.admin.Set(ctx, key, value, client.SetOptions{TTL: ttl})
		return err
	}
	if !isFirst {
		return nil
	}
	<-r.crowdPace()
	r.starting <- struct{}{}
	defer func() { <-r.starting }()
	all := r.cluster.Endpoints()
	endpoints := slices.Concat(all[i%len(all):], all[:i%len(all)])
	files, err := r.enrollHost(ctx, filepath.Base(key), service, endpoints)
	if err != nil {
		return err
	}
	if err := r.agents.add(ctx, crowdHost{IP: ip, Key: key, Value: value, Endpoints: endpoints, TLS: files}); err != nil {
		return err
	}
	return measure.Until(ctx, 25*time.Millisecond, patience, "register "+key, func() error {
		_, err := r.admin.Get(ctx, key, client.GetOptions{})
		return err
	})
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
				_, failed := s.scrape(ctx, url)
				err = errors.Join(err, failed)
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

func (s *site) scrape(ctx context.Context, node string) (string, error) {
	transport := &http.Transport{TLSClientConfig: s.cluster.TLS, DisableKeepAlives: true}
	return measure.Get(ctx, &http.Client{Transport: transport}, node+"/metrics")
}
