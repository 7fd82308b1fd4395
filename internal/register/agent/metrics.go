package agent

// countCheck counts a check of a service. Its first one makes all results appear.
func (h *Host) countCheck(key, result string) {
	if h.Checks == nil {
		return
	}
	for _, r := range []string{resultGood, resultBad, resultUnknown} {
		h.Checks.WithLabelValues(key, r)
	}
	h.Checks.WithLabelValues(key, result).Inc()
}
