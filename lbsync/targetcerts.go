package lbsync

import (
	"context"
	"crypto/x509"
	"net/netip"
	"path/filepath"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/procs"
)

// addCertificates gives a target of a joined load balancer the certificates for visitors.
func (s *Syncer) addCertificates(t *target, cfg *config.Config, o Options) error {
	if s.follower.Certificates == nil || t.conf.Certificates == nil {
		return nil
	}
	if s.certs == nil {
		dir, err := filepath.Abs(filepath.Join(filepath.Dir(cfg.TLS.CACert), "https"))
		if err != nil {
			return err
		}
		isOff := cfg.HTTPS != nil && !*cfg.HTTPS
		s.certs = certs.NewManager(certs.Options{
			Dir: certs.Dir(dir), Registry: s.follower.Certificates, IsOff: isOff, Delays: o.Timing, Log: o.Logger,
		})
	}
	report := https.Report{Header: reports.Header{Name: s.name, Kind: t.conf.Driver.Kind(), Config: t.conf.Config}}
	if t.router != nil {
		report.Limits = cfg.Routes
	}
	t.certs = s.certs.Add(certs.BalancerOptions{
		Outlet: t.conf.Certificates, Report: report, Log: t.log, OpenPorts: t.openPorts,
		IsStopped:   func() bool { return t.published.latestStatus().Stopped },
		OnReloadDue: func() { notify.Wake(t.poolChanged) },
	})
	return nil
}

func (t *target) openPorts(ctx context.Context) []netip.AddrPort {
	if t.conf.Listeners == nil {
		return nil
	}
	return onlyConfigured(ctx, procs.Listeners(), t.conf.Listeners())
}

// Certificates returns the certificates that visitors get, by name. It returns nil unless lbsync installs them on this machine.
func (s *Syncer) Certificates() map[string]*x509.Certificate {
	if s.certs == nil {
		return nil
	}
	return s.certs.Served()
}

// requireCertificateReload reports whether the certificates need a reload, and the pace allows it now. Until then the load balancer counts
// as current, so a reload that waits or keeps failing delays no host.
func (t *target) requireCertificateReload(ctx context.Context) bool {
	reason := t.certs.ReloadReason()
	at := &t.schedule.certificatesAt
	if reason == "" {
		*at = time.Time{}
		return false
	}
	if at.IsZero() {
		*at = t.balancer.NextReload(time.Now())
	}
	if t.afterRound == nil {
		sleep.For(ctx, time.Until(*at))
	}
	if time.Now().Before(*at) {
		if t.schedule.wakeAt.IsZero() {
			t.schedule.wakeAt = *at
		}
		return false
	}
	err := t.balancer.RequireReload(reason)
	if err != nil {
		t.failCertificateReload(err)
	}
	return err == nil
}

// reloadWithoutHosts has the installed file loaded again if the certificates need that.
func (t *target) reloadWithoutHosts(ctx context.Context) phase {
	isRequired := t.requireCertificateReload(ctx)
	if !isRequired {
		return t.afterRound
	}
	t.file.candidate.Drop()
	t.file.Read()
	err := t.file.Try(ctx, t.file.Text())
	if err == nil {
		err = t.conf.Driver.CheckInstalled(ctx)
	}
	if err == nil {
		r := t.balancer.Reload(ctx)
		t.published.setReload(r)
		err = r.Err
	}
	if err != nil {
		t.failCertificateReload(err)
	} else {
		t.noteReload(nil)
	}
	return t.afterRound
}

func (t *target) failCertificateReload(err error) {
	t.log.Error("failed to reload for certificates", "error", err)
	t.noteReload(err)
}

// noteReload tells the certificates about any attempt to reload.
func (t *target) noteReload(err error) {
	t.schedule.certificatesAt = time.Time{}
	t.certs.NoteReload(err)
}
