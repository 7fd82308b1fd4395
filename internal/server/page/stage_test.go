package page_test

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
	"rollcall/internal/server/page"
	"rollcall/registry"
)

// A stage is a site with two load balancers, whose past is played in virtual time. Its methods do what lbsync would.
type stage struct {
	t        *testing.T
	store    *registry.Store
	page     *page.Page
	services map[string]*stageService
	served   map[https.Name]https.Served
}

type stageService struct {
	// rate is the requests per second, and failing the part of them that fails.
	rate, failing float64
	hosts         []*stageHost
}

type stageHost struct {
	name, addr string
	// isOut is true if it gets no requests, and isLacking if it gets none from the second load balancer.
	isOut, isLacking, isOutlier bool
}

var stageBalancers = []string{"vm6", "vm7"}

// newStage must be called in a bubble. The site has a canary, and a second name with a service of its own.
func newStage(t *testing.T, secret ...registry.Key) *stage {
	t.Helper()
	s := &stage{t: t, store: registry.New(registry.Options{}), services: map[string]*stageService{}, served: map[https.Name]https.Served{}}
	var cluster status.Cluster
	for i := 1; i <= 3; i++ {
		cluster.Nodes = append(cluster.Nodes, status.Node{Name: fmt.Sprint("vm", i), URLs: []string{fmt.Sprintf("https://10.0.0.%d:4001", i)}})
	}
	s.page = page.New(page.Options{
		Name: "vm1", Store: s.store, Reports: "/_lbsync", Secret: secret,
		Ready: func() error { return nil }, Cluster: func() status.Cluster { return cluster },
	})
	go s.page.Run(t.Context())
	s.set(https.EnabledKey, https.Yes)
	s.set(https.EmailKey, "ops@example.com")
	s.set(https.CAKey, "https://acme.example/directory")
	s.addService("web", 180, "web1", "web2", "web3")
	s.addService("web-next", 20, "web4")
	s.addService("api", 64, "api1", "api2")
	s.addSite("shop.example.com", "web=90 web-next=10")
	s.addSite("api.example.com", "api")
	return s
}

func (s *stage) set(key, value string) { set(s.t, s.store, key, value, 0) }

func (s *stage) addService(name string, rate float64, hosts ...string) {
	service := &stageService{rate: rate}
	s.services[name] = service
	for i, host := range hosts {
		addr := fmt.Sprintf("10.%d.%d.%d:8080", len(s.services)/250+i/250*8, len(s.services)%250, 1+i%250)
		service.hosts = append(service.hosts, &stageHost{name: host, addr: addr})
		s.set("/services/"+name+"/"+host, addr)
	}
}

func (s *stage) addSite(name https.Name, target string) {
	cert := httpstest.NewCA("Let's Encrypt").Issue(time.Now(), time.Now().AddDate(0, 0, 90), string(name)).Stored(https.Origin{})
	s.set(name.Key(https.IssuedDir), cert.Text())
	s.set(route.Name(name).Key(), target)
	s.served[name] = https.Served{ID: cert.ID()}
}

func (s *stage) drain(service string, host int) {
	h := s.services[service].hosts[host]
	h.isOut = true
	s.set(drain.Key("/services/"+service+"/"+h.name), drain.Mark{By: "ci", Reason: "deploy", At: time.Now()}.Value())
}

func (s *stage) undrain(service string, host int) {
	h := s.services[service].hosts[host]
	h.isOut = false
	if _, err := s.store.Delete(registry.Key(drain.Key("/services/"+service+"/"+h.name)), registry.DeleteOptions{}); err != nil {
		s.t.Fatal(err)
	}
}

// stop ends the application on a host, and its agent says so.
func (s *stage) stop(service string, host int) {
	h := s.services[service].hosts[host]
	h.isOut = true
	s.set("/services/"+service+"/"+h.name, fmt.Sprintf(`{"addr":%q,"state":"down","check":"connection refused"}`, h.addr))
}

// play lets some time pass, in which the load balancers report.
func (s *stage) play(d time.Duration) {
	const step = 30 * time.Second
	for _, name := range stageBalancers {
		s.report(name)
	}
	for ; d > 0; d -= step {
		for _, name := range stageBalancers {
			s.count(name)
		}
		time.Sleep(min(d, step))
	}
}

func (s *stage) report(balancer string) {
	routes := routeReport(balancer)
	routes.RoutesOnly = true
	routes.Services = nil
	for _, name := range slices.Sorted(maps.Keys(s.services)) {
		var hosts []string
		for _, h := range s.services[name].hosts {
			if h.isServedBy(balancer) {
				hosts = append(hosts, fmt.Sprintf("%s %s up 0 %[2]s", h.name, h.addr))
			}
		}
		text := strings.Replace(report(s.t, balancer, "/services/"+name, hosts...), `"x"`, `"`+name+`"`, 1)
		s.set(reports.Dir("/_lbsync", "/services/"+name)+"/"+balancer, text)
		routes.Services = append(routes.Services, name)
		if hosts == nil {
			routes.Unhealthy = append(routes.Unhealthy, name)
		}
	}
	s.set(reports.Routes.Key("/_lbsync", routes.Header), routes.Text())
	served := https.Report{Header: routes.Header, Sites: s.served}
	s.set(reports.HTTPS.Key("/_lbsync", served.Header), served.Text())
}

func (h *stageHost) isServedBy(balancer string) bool {
	return !h.isOut && (!h.isLacking || balancer == stageBalancers[0])
}

func (s *stage) count(balancer string) {
	summary := traffic.Summary{Name: balancer, Config: "/etc/haproxy.cfg", Services: map[string]traffic.Service{}}
	minutes := float64(time.Now().Unix()%3600) / 60
	for name, service := range s.services {
		phase := minutes + float64(len(name))
		requests := service.rate * (1 + 0.14*math.Sin(phase/2) + 0.06*math.Sin(2.3*phase)) * 60 / float64(len(stageBalancers))
		summary.Services[name] = service.counted(balancer, requests)
	}
	s.set(summary.Key("/_lbsync"), summary.Text())
}

func (s *stageService) counted(balancer string, requests float64) traffic.Service {
	counts := func(n float64) traffic.Counts {
		return traffic.Counts{Requests: int64(n), Failed: int64(n * s.failing)}
	}
	all := traffic.Service{Verdict: traffic.Answering, Seconds: 60, Counts: counts(requests), Hosts: map[netip.AddrPort]traffic.Host{}}
	if s.failing > 0.6 {
		all.Verdict = traffic.Failing
	}
	var serving []*stageHost
	for _, h := range s.hosts {
		switch {
		case h.isOutlier:
			outlier := traffic.Host{Requests: 12, Failed: 9, Failing: true, Outlier: traffic.Errors}
			all.Hosts[netip.MustParseAddrPort(h.addr)] = outlier
		case h.isServedBy(balancer):
			serving = append(serving, h)
		}
	}
	for _, h := range serving {
		all.Hosts[netip.MustParseAddrPort(h.addr)] = traffic.Host{Counts: counts(requests / float64(len(serving)))}
	}
	return all
}
