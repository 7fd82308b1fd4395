package guard

import (
	"time"

	"rollcall/internal/model/pool"
)

// Policy is how a pool is protected, see the keys of a service in lbsync.yaml for what each setting means.
type Policy struct {
	MaxLoss        float64 // 1 and more switches the protection against mass expiry off
	LossWindow     time.Duration
	MaxHold        time.Duration // 0 is for ever
	BadGrace       time.Duration // 0 is none
	MaxUnavailable float64       // the share that checks may take out; at least one host. 1 and more is no limit
	MinServers     int
	OnEmpty        OnEmpty
	Fallback       []pool.Server
	Damping        bool
	Probe          bool
	FailOpen       FailOpen
	TCP            bool // the service has mode tcp
}

// OnEmpty says what happens when a pool would become empty. Its zero value is [OnEmptyKeep].
type OnEmpty string

// The answers to an empty pool.
const (
	OnEmptyKeep     OnEmpty = "keep"
	OnEmptyFallback OnEmpty = "fallback"
	OnEmptyEmpty    OnEmpty = "empty"
)
