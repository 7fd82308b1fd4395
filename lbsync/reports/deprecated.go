// Package reports has the released names for the reports of load balancers. Their documentation is in [rollcall/internal/model/reports].
package reports

import (
	"rollcall/internal/model/reports"
	"rollcall/lbsync/internal/publish"
)

type (
	Absence         = reports.Absence
	Host            = reports.Host
	Identity        = publish.Identity
	Member          = reports.Member
	Report          = reports.Report
	Reporter        = publish.Reporter
	UnwantedTraffic = reports.UnwantedTraffic
)

const (
	AbsenceTTL        = reports.AbsenceTTL
	FromFailOpen      = reports.FromFailOpen
	FromFile          = reports.FromFile
	FromOldWorker     = reports.FromOldWorker
	FromOtherBackend  = reports.FromOtherBackend
	FromStickyClients = reports.FromStickyClients
	Leaving           = reports.Leaving
	RemoteKey         = reports.RemoteKey
	TTL               = reports.TTL
	Unknown           = reports.Unknown
)

var (
	AbsenceDir   = reports.AbsenceDir
	Dir          = reports.Dir
	MemberDir    = reports.MemberDir
	NewID        = reports.NewID
	Parse        = reports.Parse
	ParseAbout   = reports.ParseAbout
	ParseAbsence = reports.ParseAbsence
	ParseMember  = reports.ParseMember
	SameAbout    = reports.SameAbout
	SamePrefix   = reports.SamePrefix
	ValueHash    = reports.ValueHash
)
