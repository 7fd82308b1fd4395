package certs_test

import (
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https"
)

func TestRollbackNeverDependsOnCA(t *testing.T) {
	t.Parallel()
	inCluster(t, "refused", func(c *cluster) {
		c.enable()
		time.AfterFunc(time.Second, func() { c.fail(true) })
		c.run("route shop.example.com blue --wait", 5, "check DNS\nThe route stays")
		c.wantWritten("/_routes/shop.example.com")
		c.run("route shop.example.com green --wait", 0, "has no HTTPS")
		c.wantWritten("/_routes/shop.example.com")
		c.run("route shop.example.com blue on --wait", 0, "has no HTTPS")
		c.run("route shop.example.com blue --wait", 0, "has no HTTPS yet; the nodes were asked to try again after this earlier failure")
		c.wantWritten("/_routes/shop.example.com requests/shop.example.com")
		c.run("unroute shop.example.com", 0, "")
		c.run("route shop.example.com blue --wait", 0, "has no HTTPS")
		c.run("route shop.example.com/api blue --wait", 0, "has no HTTPS")
		time.AfterFunc(10*time.Second, c.serve)
		c.run("route shop.example.com blue on --wait", 0, "serves HTTPS")
	})
	inCluster(t, "denied", func(c *cluster) {
		c.enable()
		c.addRoute()
		c.isDenied = true
		c.run("route shop.example.com green --wait", 0, "serves green")
		c.run("route shop.example.com blue no-redirect --wait", 0, "is not stored")
		c.run("route new.example.com blue off", 4, "not set")
		c.wantWritten("")
	})
}

func TestRepeatedRouteSetSparesANameThatKeepsFailing(t *testing.T) {
	t.Parallel()
	inCluster(t, "100 failures", func(c *cluster) {
		c.enable()
		c.addRoute()
		c.fail(true)
		order := c.state().Orders[shop]
		order.History.Failures = 100
		order.History.HeldUntil = time.Now().Add(time.Hour)
		c.set(shop.Key(https.OrdersDir), order.Text())
		c.run("route shop.example.com blue on --wait", 5, "https renew shop.example.com")
		c.wantWritten("modes/shop.example.com /_routes/shop.example.com")
		c.run("renew shop.example.com", 0, "at 2000-01-01 01:00 UTC, because the CA has asked for a pause")
		c.wantWritten("requests/shop.example.com")
	})
}

func TestRouteMode(t *testing.T) {
	t.Parallel()
	inCluster(t, "is stored first", func(c *cluster) {
		c.run("route shop.example.com red off --check --wait", 4, "")
		c.wantWritten("")
		c.run("route shop.example.com/api blue off --wait", 0, "")
		c.wantWritten("modes/shop.example.com /_routes/shop.example.com:api")
		c.enable()
		c.run("route shop.example.com/api green", 0, "")
		c.run("ls", 0, "shop.example.com  off")
	})
	inCluster(t, "clears only a removal", func(c *cluster) {
		c.enable()
		c.set(shop.Key(https.IssuedDir), https.Removed+"\n")
		c.run("route shop.example.com blue --wait", 0, "its certificate was removed")
		c.run("route shop.example.com blue on", 0, "is being ordered")
		c.serve()
		c.run("route shop.example.com blue no-redirect --wait", 5, "still redirects")
		c.run("unroute shop.example.com", 0, "no longer renewed")
	})
	inCluster(t, "nothing changes with only the script", func(c *cluster) {
		c.set(https.CAKey, caURL)
		c.set(https.EmailKey, "ops@example.com")
		c.issue(https.ScriptKey)
		out := c.run("route shop.example.com blue --wait", 0, "") + c.run("route new.example.com blue --wait", 0, "")
		out += c.run("unroute shop.example.com", 0, "")
		if out != strings.Repeat("lb1: serves blue\n", 2) {
			c.Errorf("got:\n%s", out)
		}
	})
}
