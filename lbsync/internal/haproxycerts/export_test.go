package haproxycerts

import "time"

// Age makes an open transaction older.
func (o *Outlet) Age(by time.Duration) { o.worker.openSince = o.worker.openSince.Add(-by) }
