package enroll

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/model/inventory"
)

// Collector returns the metric with the number of tokens that are [inventory.Expiring].
func (s *Service) Collector() prometheus.Collector {
	opts := prometheus.GaugeOpts{Name: "rollcall_tokens_expiring", Help: "Reusable tokens that expire soon and have no successor."}
	return prometheus.NewGaugeFunc(opts, func() float64 { return float64(len(inventory.Expiring(s.ledger.tokens(), time.Now()))) })
}
