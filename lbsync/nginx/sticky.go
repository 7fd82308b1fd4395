package nginx

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/cespare/xxhash/v2"

	"rollcall/lbsync/config"
)

// stickyLine keeps each client at one server by a cookie. nginx has it from version 1.29.6.
func stickyLine(cookie string) string { return "sticky cookie " + cookie + " path=/;" }

// cookieValue returns the one that HAProxy computes for a server, so that a client keeps its host at all load balancers.
func cookieValue(service string, addr netip.AddrPort) string {
	input := append([]byte(service), addr.Addr().AsSlice()...)
	return fmt.Sprintf("%016x", xxhash.Sum64(binary.BigEndian.AppendUint32(input, uint32(addr.Port()))))
}

// setsCookies reports whether lbsync keeps clients by a cookie. It does so only beside its own locations, and if nginx can.
func (d *Driver) setsCookies() bool {
	if d.conf.Locations == "" || d.conf.Template != "" {
		return false
	}
	if d.knowsSticky == nil {
		err := d.checkText("upstream probe { server 127.0.0.1:1; " + stickyLine("probe") + " }\n")
		if err != nil && !config.Refused(err) { // nginx has not answered.
			return false
		}
		d.knowsSticky = new(err == nil)
	}
	return *d.knowsSticky
}

// checkText has nginx check a text for the http block.
func (d *Driver) checkText(text string) error {
	dir, err := os.MkdirTemp("", "rollcall-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // It has no secrets.
	path := filepath.Join(dir, "probe.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		return err
	}
	return d.checkWrapped(context.Background(), path)
}
