package haproxy

import "context"

// Deprecated: use [Driver.CheckInstalled].
func (d *Driver) CheckLive(ctx context.Context) error { return d.CheckInstalled(ctx) }
