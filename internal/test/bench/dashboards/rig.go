package dashboards

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/api"
	v1 "github.com/prometheus/client_golang/api/prometheus/v1"

	"rollcall/internal/test/bench/balancers"
	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/lbtest/ports"
)

// nodes is the size of the cluster; the last one is killed.
const nodes = 3

// A rig is all that runs.
type rig struct {
	*bench
	processes  []*measure.Process // in the order of their start
	nodes      []*measure.Process
	lbsync     *measure.Process
	urls       []string // of the nodes
	balance    string   // URL of HAProxy
	cert, key  string   // paths of the PEM files that all use
	client     *http.Client
	prometheus v1.API
}

// start starts everything and returns when all of it answers.
func (r *rig) start(ctx context.Context) error {
	if err := r.makeTLS(ctx); err != nil {
		return err
	}
	var addrs []string // of nodes for clients, of nodes for each other, of lbsync, Prometheus and the agent
	for range 2*nodes + 3 {
		addr, err := ports.FreeAddr(ctx)
		if err != nil {
			return err
		}
		addrs = append(addrs, addr)
	}
	clients, peers, rest := addrs[:nodes], addrs[nodes:2*nodes], addrs[2*nodes:]
	if err := r.startNodes(ctx, clients, peers); err != nil {
		return err
	}
	if err := r.startBalancer(ctx, rest[0]); err != nil {
		return err
	}
	if err := r.startAgent(ctx, rest[2]); err != nil {
		return err
	}
	return r.startPrometheus(ctx, rest[1], clients, rest[0], rest[2])
}

// makeTLS makes one certificate for all on this machine, and a client that trusts it. It holds for as long as those that are
// renewed by programs mostly do.
func (r *rig) makeTLS(ctx context.Context) error {
	r.cert, r.key = filepath.Join(r.Dir, "cert.pem"), filepath.Join(r.Dir, "key.pem")
	output, err := exec.CommandContext(ctx, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
		"-days", "90", "-subj", "/CN=bench", "-addext", "subjectAltName=IP:127.0.0.1", "-out", r.cert, "-keyout", r.key).CombinedOutput()
	if err != nil {
		return fmt.Errorf("make a certificate: %w: %s", err, output)
	}
	text, err := os.ReadFile(r.cert)
	if err != nil {
		return err
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(text)
	r.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted, MinVersion: tls.VersionTLS12}, MaxIdleConnsPerHost: 100}}
	return nil
}

// launch starts a process and waits until a URL answers; "" waits for nothing.
func (r *rig) launch(ctx context.Context, name, url string, argv ...string) (*measure.Process, error) {
	p, err := measure.Start(ctx, name, filepath.Join(r.Dir, name+".log"), argv...)
	if err != nil {
		return nil, err
	}
	r.processes = append(r.processes, p)
	r.Say("%s is started", name)
	if url == "" {
		return p, nil
	}
	return p, p.WaitReady(ctx, func() error { return r.probe(ctx, url) })
}

// probe asks a URL, as a supervisor does.
func (r *rig) probe(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := measure.Get(ctx, r.client, url)
	return err
}

func (r *rig) startNodes(ctx context.Context, clients, peers []string) error {
	for i, addr := range clients {
		name := fmt.Sprintf("node-%d", i+1)
		p, err := r.launch(ctx, name, "", r.Registry, "serve", "--name", name, "--listen", addr, "--gossip-listen", peers[i],
			"--join", strings.Join(peers, ","), "--data-dir", filepath.Join(r.Dir, name),
			"--tls-cert", r.cert, "--tls-key", r.key)
		if err != nil {
			return err
		}
		r.nodes, r.urls = append(r.nodes, p), append(r.urls, "https://"+addr)
	}
	for i, p := range r.nodes {
		if err := p.WaitReady(ctx, func() error { return r.probe(ctx, r.urls[i]+"/readyz") }); err != nil {
			return err
		}
	}
	return nil
}

func (r *rig) startBalancer(ctx context.Context, status string) error {
	haproxy, err := balancers.StartHAProxy(ctx, r.haproxy, r.Dir, true, nil)
	if err != nil {
		return err
	}
	r.processes = append(r.processes, haproxy.Process)
	settings := filepath.Join(r.Dir, "lbsync.yaml")
	text := fmt.Appendf(nil, "endpoints: [%s]\ntls: {cacert: %q}\nlisten: %q\nlisten_tls: {cert: %q, key: %q}\nstate_dir: %q\nservices:\n  frontends: {prefix: /frontends, port: 8080}\n%s",
		strings.Join(r.urls, ", "), r.cert, status, r.cert, r.key, filepath.Join(r.Dir, "state"), haproxy.YAML())
	if err := os.WriteFile(settings, text, 0o644); err != nil {
		return err
	}
	r.balance = haproxy.URL()
	r.lbsync, err = r.launch(ctx, "lbsync", "https://"+status+"/livez", r.Registry, "lbsync", "--adopt", "--config", settings)
	return err
}

// startAgent registers a host of a service that no load balancer follows.
func (r *rig) startAgent(ctx context.Context, metrics string) error {
	_, err := r.launch(ctx, "agent", "http://"+metrics+"/metrics", r.Registry, "register", "--endpoints", strings.Join(r.urls, ","),
		"--cacert", r.cert, "--metrics-listen", metrics, "--key", "/caches/agent", "--value", "127.0.0.1:6379")
	return err
}

func (r *rig) startPrometheus(ctx context.Context, addr string, clients []string, status, agent string) error {
	config := filepath.Join(r.Dir, "prometheus.yaml")
	job := fmt.Sprintf("scheme: https, tls_config: {ca_file: %q}", r.cert)
	text := fmt.Sprintf("global: {scrape_interval: %s, scrape_timeout: %s}\nscrape_configs:\n"+
		"  - {job_name: rollcall, %s, static_configs: [%s]}\n  - {job_name: rollcall-lbsync, %s, static_configs: [%s]}\n",
		scrapeInterval, scrapeInterval, job, targets("node-1", clients[0])+", "+targets("node-2", clients[1])+", "+targets("node-3", clients[2]), job, targets("lbsync", status))
	text += fmt.Sprintf("  - {job_name: rollcall-agent, static_configs: [%s]}\n", targets("agent", agent))
	if err := os.WriteFile(config, []byte(text), 0o644); err != nil {
		return err
	}
	client, err := api.NewClient(api.Config{Address: "http://" + addr})
	if err != nil {
		return err
	}
	r.prometheus = v1.NewAPI(client)
	_, err = r.launch(ctx, "prometheus", "http://"+addr+"/-/ready", r.bench.prometheus, "--config.file", config,
		"--storage.tsdb.path", filepath.Join(r.Dir, "tsdb"), "--web.listen-address", addr, "--log.level", "warn")
	return err
}

// targets is a target of Prometheus, with a name instead of its address, which is another one in each run.
func targets(name, addr string) string {
	return fmt.Sprintf("{targets: [%q], labels: {instance: %s, namespace: test}}", addr, name)
}

// stop ends all, the latest first.
func (r *rig) stop() {
	for _, p := range slices.Backward(r.processes) {
		p.Stop()
	}
}
