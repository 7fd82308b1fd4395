package lbsync

import (
	"context"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/lint"
	"rollcall/lbsync/refused"
	"rollcall/lbsync/serving"
	"rollcall/lbsync/timing"
)

// These names of other packages are here for programs that were written for earlier versions.
//
// Deprecated: use the packages that define them.
type (
	Source        = follow.Source
	Listing       = follow.Listing
	Change        = follow.Change
	ChangeKind    = follow.ChangeKind
	ServiceStatus = follow.ServiceStatus
	RemoteStatus  = follow.RemoteStatus
	RegistryStats = follow.RegistryStats
	ServiceStats  = follow.ServiceStats
	RemoteStats   = follow.RemoteStats

	Timing = timing.Delays
	Pace   = timing.Pace

	Report          = reports.Report
	HostReport      = reports.Host
	UnwantedTraffic = reports.UnwantedTraffic

	Entry       = pool.Entry
	Pool        = pool.Pool
	Reason      = pool.Reason
	RejectError = pool.RejectError
	Rejection   = pool.Rejection
	Resolver    = pool.Resolver
	Server      = pool.Server
	State       = pool.State

	TemplateHints = lint.Hints
	RefusedEntry  = refused.Entry
	RunningServer = serving.Server
	ServedHost    = serving.Host

	HostStatus = guard.HostStatus
	OnEmpty    = guard.OnEmpty
	Verdict    = guard.Verdict

	Command         = config.Command
	Config          = config.Config
	ConfigError     = config.Error
	ConfigOption    = config.Option
	Duration        = config.Duration
	ListenTLSConfig = config.ListenTLS
	PaceConfig      = config.Pace
	Percent         = config.Percent
	Service         = config.Service
	TLSConfig       = config.TLS
	TimingConfig    = config.Timing
)

// Deprecated: use the packages that define them.
const (
	ChangeOther   = follow.ChangeOther
	ChangeNone    = follow.ChangeNone
	ChangeSet     = follow.ChangeSet
	ChangeDeleted = follow.ChangeDeleted
	ChangeExpired = follow.ChangeExpired

	ReportTTL         = reports.TTL
	ReportLeaving     = reports.Leaving
	FromOtherBackend  = reports.FromOtherBackend
	FromOldWorker     = reports.FromOldWorker
	FromFile          = reports.FromFile
	FromStickyClients = reports.FromStickyClients

	Up    = pool.Up
	Drain = pool.Drain
	Down  = pool.Down

	DefaultWeight = pool.DefaultWeight
	MaxWeight     = pool.MaxWeight
	MaxMaxConn    = pool.MaxMaxConn
	MaxSlowStart  = pool.MaxSlowStart

	ReasonKey       = pool.ReasonKey
	ReasonEmpty     = pool.ReasonEmpty
	ReasonTooLong   = pool.ReasonTooLong
	ReasonSyntax    = pool.ReasonSyntax
	ReasonJSON      = pool.ReasonJSON
	ReasonField     = pool.ReasonField
	ReasonPort      = pool.ReasonPort
	ReasonNoPort    = pool.ReasonNoPort
	ReasonAddress   = pool.ReasonAddress
	ReasonHostName  = pool.ReasonHostName
	ReasonHost      = pool.ReasonHost
	ReasonDuplicate = pool.ReasonDuplicate

	VerdictIn       = guard.VerdictIn
	VerdictHeld     = guard.VerdictHeld
	VerdictDraining = guard.VerdictDraining
	VerdictDown     = guard.VerdictDown
	VerdictDamped   = guard.VerdictDamped
	VerdictRejected = guard.VerdictRejected
	VerdictOut      = guard.VerdictOut
	VerdictFallback = guard.VerdictFallback

	OnEmptyKeep     = guard.OnEmptyKeep
	OnEmptyFallback = guard.OnEmptyFallback
	OnEmptyEmpty    = guard.OnEmptyEmpty

	ProbeTCP      = config.ProbeTCP
	ProbeNone     = config.ProbeNone
	DefaultReport = config.DefaultReport
	ReportNone    = config.ReportOff
	ReportOff     = config.ReportOff
)

// Deprecated: use the packages that define them.
var (
	ParseValue = pool.ParseValue
	ReadPool   = pool.Read
	Reasons    = pool.Reasons
	Verdicts   = guard.Verdicts

	SavePools = configfile.SavePools

	Lint        = lint.Text
	LintServers = lint.Servers
	TryTemplate = lint.Try

	ErrLostPlace      = follow.ErrLostPlace
	NewRegistrySource = follow.NewRegistrySource
	ConfiguredSource  = follow.ConfiguredSource
	ChangeOf          = follow.ChangeOf
	NewPace           = timing.NewPace

	ReportDir   = reports.Dir
	ParseReport = reports.Parse
	ValueHash   = reports.ValueHash

	DefaultEndpoints = config.DefaultEndpoints
	OverrideTLS      = config.OverrideTLS
)

// CheckTemplate finds mistakes in the target's template; asked is false if the load balancer is not installed here.
//
// Deprecated: use [lint.Template.Check].
func (t Target) CheckTemplate(ctx context.Context) (faults []error, asked bool) {
	return lint.Template{Balancer: t.Driver, Config: t.Config, Services: t.Services, Hints: t.Hints}.Check(ctx)
}
