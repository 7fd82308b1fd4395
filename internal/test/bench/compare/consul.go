package compare

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"

	"rollcall/internal/test/bench/measure"
)

// consul has an agent on each machine, which checks its host. The crowd shares these ten agents.
type consul struct {
	*site
	checkPath string // what the agents check
	agents    [poolSize]*measure.Process
}

const consulAgent = "consul agent -config-file DIR/consul.hcl -node n%[1]d -data-dir DIR/n%[1]d -bind NET.0.%[1]d -client NET.0.%[1]d"

// consulReady answers when there is a leader.
const consulReady = "8500/v1/catalog/nodes"

// firstMachine is the last number of its address.
const firstMachine = 10

func (c *consul) start(ctx context.Context) error {
	err := c.runNodes(ctx, consulAgent+" -server -bootstrap-expect 3", consulReady)
	for machine := 0; machine < poolSize && err == nil; machine++ {
		c.agents[machine], err = c.runAgent(ctx, firstMachine+machine)
	}
	return err
}

func (c *consul) runAgent(ctx context.Context, number int) (*measure.Process, error) {
	p, err := c.run(ctx, fmt.Sprint("agent", number), consulAgent, number)
	if err != nil {
		return nil, err
	}
	return p, c.await(ctx, p, fmt.Sprintf("NET.0.%d:%s", number, consulReady))
}

func (c *consul) balance(ctx context.Context) error {
	if _, err := c.runAgent(ctx, 9); err != nil {
		return err
	}
	return c.runHAProxy(ctx, "consul-template -config DIR/consul-template.hcl")
}

// traefikTags make two services of the hosts of web: those that pass Traefik's health check, and all that run. See traefik-routes.yaml.
var traefikTags = []string{
	"traefik.enable=true", "traefik.http.routers.web.rule=PathPrefix(`/`)", "traefik.http.routers.web.entrypoints=web",
	"traefik.http.routers.web.service=web@file", "traefik.http.routers.web.middlewares=retry@file",
	"traefik.http.services.healthy.loadbalancer.healthcheck.path=" + healthPath,
	"traefik.http.services.healthy.loadbalancer.healthcheck.interval=2s", "traefik.http.services.healthy.loadbalancer.healthcheck.timeout=1s",
	"traefik.http.services.any.loadbalancer.healthcheck.path=" + livenessPath,
	"traefik.http.services.any.loadbalancer.healthcheck.interval=2s", "traefik.http.services.any.loadbalancer.healthcheck.timeout=1s",
}

func (c *consul) join(ctx context.Context, h *host) (err error) {
	if c.agents[h.machine].HasEnded() { // The machine comes back without its former host.
		for _, dir := range []string{"services", "checks"} {
			err = errors.Join(err, os.RemoveAll(fmt.Sprintf("%s/n%d/%s", c.dir, firstMachine+h.machine, dir)))
		}
		if err != nil {
			return err
		}
		if c.agents[h.machine], err = c.runAgent(ctx, firstMachine+h.machine); err != nil {
			return err
		}
	}
	h.crash, h.leave = c.agents[h.machine].Kill, func() error {
		return errors.Join(c.put(ctx, h.machine, "service/deregister/"+h.ip, nil), measure.Pause(ctx, grace))
	}
	// It begins as passing. Otherwise it would wait for its first check, which the agent puts off by a random part of the interval.
	check := map[string]any{"HTTP": "http://" + h.addr() + c.checkPath, "Interval": checkPeriod.String(), "FailuresBeforeCritical": checkFall, "Status": "passing"}
	return c.put(ctx, h.machine, "service/register", map[string]any{"ID": h.ip, "Name": "web", "Address": h.ip, "Port": h.port, "Tags": traefikTags, "Check": check})
}

func (c *consul) beat(ctx context.Context, i int, service, ip string, isFirst bool) error {
	id, tags := fmt.Sprint("h", i), traefikTags
	if !isFirst {
		return c.put(ctx, i%poolSize, "check/pass/service:"+id, nil)
	}
	if service != "web" {
		tags = tags[:1]
	}
	return c.put(ctx, i%poolSize, "service/register", map[string]any{
		"ID": id, "Name": service, "Address": ip, "Port": crowdPort, "Tags": tags, "Check": map[string]any{"TTL": "5m", "Status": "passing"}, // To register all takes long.
	})
}

var agents = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 50}}

// put asks the agent of a machine.
func (c *consul) put(ctx context.Context, machine int, path string, body any) error {
	return putJSON(ctx, fmt.Sprintf("http://%s.0.%d:8500/v1/agent/%s", c.net, firstMachine+machine, path), body)
}

func putJSON(ctx context.Context, url string, body any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(text))
	if err != nil {
		return err
	}
	resp, err := agents.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if text, err = io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", url, resp.Status, text)
	}
	return err
}

// traefik follows Consul by itself. The program beside it is Consul's agent.
type traefik struct{ consul }

func (t *traefik) balance(ctx context.Context) (err error) {
	config := "traefik.yaml"
	if t.hasCrowd {
		config = "traefik-crowd.yaml"
	}
	if t.beside, err = t.runAgent(ctx, 9); err == nil {
		t.balancer, err = t.run(ctx, "traefik", "traefik --configFile DIR/%s", config)
	}
	return err
}

func (t *traefik) pools(ctx context.Context) (string, error) {
	return measure.Get(ctx, http.DefaultClient, "http://"+t.net+".0.9:8001/api/http/services")
}
