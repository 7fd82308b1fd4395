// Package pool has the released names for what the entries of hosts mean. Their documentation is in [rollcall/internal/model/pool].
package pool

import (
	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
)

type (
	Entry       = pool.Entry
	Member      = pool.Member
	Names       = pool.Names
	Parser      = pool.Parser
	Pool        = pool.Pool
	Reason      = pool.Reason
	RejectError = pool.RejectError
	Rejection   = pool.Rejection
	Resolver    = pool.Resolver
	Server      = pool.Server
	State       = pool.State
	Tags        = pool.Tags
)

const (
	DefaultWeight   = pool.DefaultWeight
	Down            = pool.Down
	Drain           = pool.Drain
	LookupRetry     = pool.LookupRetry
	MaxMaxConn      = pool.MaxMaxConn
	MaxSlowStart    = pool.MaxSlowStart
	MaxWeight       = pool.MaxWeight
	MaxWordLen      = text.MaxWordLen
	ReasonAddress   = pool.ReasonAddress
	ReasonDuplicate = pool.ReasonDuplicate
	ReasonEmpty     = pool.ReasonEmpty
	ReasonField     = pool.ReasonField
	ReasonFull      = pool.ReasonFull
	ReasonHost      = pool.ReasonHost
	ReasonHostName  = pool.ReasonHostName
	ReasonJSON      = pool.ReasonJSON
	ReasonKey       = pool.ReasonKey
	ReasonNoPort    = pool.ReasonNoPort
	ReasonOwn       = pool.ReasonOwn
	ReasonPort      = pool.ReasonPort
	ReasonRefused   = pool.ReasonRefused
	ReasonSeveral   = pool.ReasonSeveral
	ReasonSyntax    = pool.ReasonSyntax
	ReasonTooLong   = pool.ReasonTooLong
	ReasonURL       = pool.ReasonURL
	Up              = pool.Up
)

var (
	Canonical     = pool.Canonical
	CheckKey      = pool.CheckKey
	ConsistsOf    = text.ConsistsOf
	CountServers  = pool.CountServers
	Explain       = pool.Explain
	HostNames     = pool.HostNames
	IsServiceName = pool.IsServiceName
	IsWord        = text.IsWord
	KeyName       = pool.KeyName
	Limit         = pool.Limit
	NewNames      = pool.NewNames
	NotIn         = pool.NotIn
	ParsePort     = pool.ParsePort
	ParseValue    = pool.ParseValue
	PortHint      = pool.PortHint
	Read          = pool.Read
	Reasons       = pool.Reasons
	SplitPort     = pool.SplitPort
)
