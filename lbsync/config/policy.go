package config

import (
	"cmp"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/guard"
)

const (
	// defaultMaxLoss is Eureka's self-preservation threshold: 85 % of the renewals must come.
	defaultMaxLoss    = 0.15
	defaultLossWindow = 30 * time.Second
	defaultMaxHold    = 10 * time.Minute
	defaultBadGrace   = time.Minute
	defaultMaxServers = 10_000
)

// MostServers returns MaxServers, or its default.
func (s Service) MostServers() int { return cmp.Or(s.MaxServers, defaultMaxServers) }

// Policy returns what the configuration says about losses, with the defaults filled in.
func (s Service) Policy() guard.Policy {
	p := guard.Policy{
		MaxLoss: defaultMaxLoss, LossWindow: defaultLossWindow, MaxHold: defaultMaxHold, BadGrace: defaultBadGrace,
		MaxUnavailable: 1, FailOpen: s.failOpen(), TCP: s.Mode == ModeTCP,
		MinServers: s.MinServers, OnEmpty: cmp.Or(s.OnEmpty, guard.OnEmptyKeep), Damping: s.Damping == nil || *s.Damping, Probe: s.Probe != "none",
	}
	if s.MaxLoss != nil {
		p.MaxLoss = float64(*s.MaxLoss)
	}
	if s.MaxUnavailable != nil {
		p.MaxUnavailable = float64(*s.MaxUnavailable)
	}
	if s.LossWindow > 0 {
		p.LossWindow = time.Duration(s.LossWindow)
	}
	if s.MaxHold != nil {
		p.MaxHold = time.Duration(*s.MaxHold)
	}
	if s.BadGrace != nil {
		p.BadGrace = time.Duration(*s.BadGrace)
	}
	for _, value := range s.Fallback {
		// The configuration's check has seen to it that each is a server.
		if server, err := pool.ParseValue(value, s.Port); err == nil && server.Host == "" {
			p.Fallback = append(p.Fallback, server)
		}
	}
	return p
}

// failOpen returns what fail_open says, or else what max_unavailable implies.
func (s Service) failOpen() guard.FailOpen {
	switch {
	case s.FailOpen == nil && s.MaxUnavailable == nil:
		return guard.FailOpenDefault
	case s.FailOpen != nil && *s.FailOpen, s.FailOpen == nil && *s.MaxUnavailable < 1:
		return guard.FailOpenOn
	}
	return guard.FailOpenOff
}
