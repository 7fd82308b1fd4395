package sim

import (
	"bytes"
	"context"
	"crypto/x509"
	"io"
	"slices"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/internal/ops/certs"
	"rollcall/internal/ops/drains"
	"rollcall/internal/ops/routes"
	serviceops "rollcall/internal/ops/services"
	"rollcall/registry/client"
)

// The site has a route that always exists and has a certificate, and one that comes and goes.
const (
	shop    = "shop.test"
	preview = "preview.test"
	// tuned is the service whose setting changes.
	tuned = "blue"
)

var publicCA = httpstest.NewCA("Public")

// A command changes one subject.
type command struct {
	subject, value string
	// line is what the status prints to repeat it.
	line string
	run  func(ctx context.Context, from snapshot.Source, wait time.Duration) error
}

func setRoute(name route.Name, service string) command {
	return command{
		"route " + string(name), service, "route set " + string(name) + " " + service,
		func(ctx context.Context, from snapshot.Source, wait time.Duration) error {
			return router(from, wait).Set(ctx, name, route.To(service), true)
		},
	}
}

func removePreview() command {
	const name route.Name = preview
	return command{
		"route " + string(name), none, "route rm " + string(name),
		func(ctx context.Context, from snapshot.Source, wait time.Duration) error {
			return router(from, wait).Remove(ctx, name)
		},
	}
}

func router(from snapshot.Source, wait time.Duration) routes.Operator {
	return routes.Operator{
		Source: from, Wait: wait, Progress: io.Discard,
		Done: func(routes.Change) error { return nil },
	}
}

func drainHost(h *host, reason string) command {
	return command{
		h.subject(), string(pool.Drain), "drain " + dirs.HostName(h.key()) + " --reason " + reason,
		func(ctx context.Context, from snapshot.Source, wait time.Duration) error {
			return maintainer(from).Drain(ctx, h.key(), drains.DrainOptions{Mark: drain.Mark{Reason: reason}, Wait: wait})
		},
	}
}

// undrainHost takes the options apart from the wait.
func undrainHost(h *host, opts drains.UndrainOptions) command {
	flag := " --all"
	if opts.Reason != "" {
		flag = " --reason " + opts.Reason
	}
	return command{
		h.subject(), string(pool.Up), "undrain " + dirs.HostName(h.key()) + flag,
		func(ctx context.Context, from snapshot.Source, wait time.Duration) error {
			opts.Wait = wait
			return maintainer(from).Undrain(ctx, h.key(), opts)
		},
	}
}

func maintainer(from snapshot.Source) *drains.Operator {
	return &drains.Operator{Source: from, Name: "sim", Progress: io.Discard, Done: func(drains.Result) error { return nil }}
}

func setBalance(method string) command {
	return command{
		"balance " + tuned, method, "service set " + tuned + " --balance " + method,
		func(ctx context.Context, from snapshot.Source, wait time.Duration) error {
			return tuner(from, wait).Set(ctx, tuned, setting.Values{setting.Balance: method})
		},
	}
}

func unsetBalance() command {
	return command{
		"balance " + tuned, none, "service unset " + tuned + " balance",
		func(ctx context.Context, from snapshot.Source, wait time.Duration) error {
			return tuner(from, wait).Unset(ctx, tuned, []string{string(setting.Balance)})
		},
	}
}

func tuner(from snapshot.Source, wait time.Duration) serviceops.Operator {
	return serviceops.Operator{
		Source: from, Wait: wait, Progress: io.Discard,
		Done: func(serviceops.Change) error { return nil },
	}
}

// uploadCertificate makes a new one.
func uploadCertificate() command {
	pair := publicCA.Issue(time.Now().Add(-time.Hour), time.Now().AddDate(0, 3, 0), shop)
	upload := must(certs.ReadUpload([]string{"-"}, bytes.NewReader(slices.Concat(pair.CertPEM(), pair.KeyPEM()))))
	roots := x509.NewCertPool()
	roots.AddCert(publicCA.Cert)
	return command{
		"certificate " + shop, pair.Cert.SerialNumber.String(), "https set CHAIN KEY",
		func(ctx context.Context, from snapshot.Source, wait time.Duration) error {
			o := certs.Operator{Source: from, Wait: wait, Progress: io.Discard, Done: func(certs.Change) error { return nil }}
			return o.Set(ctx, upload, roots, false)
		},
	}
}

// drawCommand returns any command.
func (s *site) drawCommand() command {
	switch s.rand.IntN(10) {
	case 0, 1, 2:
		return setRoute(shop, pick(s, services...))
	case 3:
		return pick(s, setRoute(preview, pick(s, services...)), removePreview())
	case 4, 5:
		return drainHost(s.drained, "deploy")
	case 6, 7:
		return undrainHost(s.drained, pick(s, drains.UndrainOptions{All: true}, drains.UndrainOptions{Reason: "deploy"}))
	case 8:
		return pick(s, setBalance(setting.LeastConn), setBalance(setting.SourceIP), unsetBalance())
	}
	return uploadCertificate()
}

// drawOpposite returns a command that changes the subject of another one again.
func (s *site) drawOpposite(c command) command {
	for {
		if next := s.drawCommand(); next.subject == c.subject && next.value != c.value {
			return next
		}
	}
}

// asOperator calls f with the registry as a new process sees it.
func (s *site) asOperator(first *registryNode, f func(snapshot.Source) error) error {
	c := must(client.New(s.endpoints(first), client.Options{Transport: s.operator.transport()}))
	defer c.Close()
	return f(snapshot.Source{Client: c, Reports: dirs.Reports})
}
