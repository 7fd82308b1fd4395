package main

import (
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
	"rollcall/internal/server/node"
)

// The hosts answer all requests, while certificates expire.
func goldenCertificates(t *testing.T) {
	t.Helper()
	g, routes := newGoldenSides(t)
	g.route(routes)
	g.count(map[string]traffic.Service{"green": counted(traffic.Answering, 60, 0, "10.0.2.1:80")})
	g.changeMember("lb1", func(m *reports.Member) { m.HTTPS = true })
	ca := httpstest.NewCA("Test CA")
	report := https.Report{
		Name: "lb1", Config: goldenConfig, Member: goldenMember,
		Sites: map[https.Name]https.Served{},
	}
	upload := func(name https.Name, lastYear int) {
		end := time.Date(lastYear, time.March, 1, 0, 0, 0, 0, time.UTC)
		c := ca.Issue(time.Unix(0, 0), end, string(name)).Stored(https.Origin{Stored: time.Now(), IsUploaded: true})
		g.set(name.Key(https.UploadedDir), c.Text())
		report.Sites[name] = https.Served{ID: c.ID(), Expires: end.Unix(), Redirects: true}
		g.set(reports.HTTPS.Key(dirs.Reports, report.Header), report.Text())
	}
	g.set(route.Name("shop.test").Key(), "green")
	g.set(route.Name("plain.test").Key(), "green")
	upload("shop.test", 2100)
	g.run("status")
	g.pages()

	g.note("An upload without a route has expired.")
	upload("old.test", 2020)
	g.run("status")
	g.pages()

	g.note("A route's certificate has expired. That holds up no deploy.")
	upload("shop.test", 2020)
	g.both("status")
	g.pages()
	g.run("services", "applied green1 --healthy", "drain green1 --wait 3s", "undrain green1 --wait 3s")
}

func goldenSecretCertificates(t *testing.T) {
	t.Helper()
	g := newGolden(t, node.Config{Access: writeGoldenRules(t), SecretPrefix: []string{dirs.HTTPS}})
	expired := httpstest.NewCA("Test CA").Issue(time.Unix(0, 0), time.Unix(1, 0), "old.test").Stored(https.Origin{IsUploaded: true})
	g.set(https.Name("old.test").Key(https.UploadedDir), expired.Text())
	report := https.Report{Name: "lb1", Config: goldenConfig}
	g.set(reports.HTTPS.Key(dirs.Reports, report.Header), report.Text())
	for _, role := range []string{"admin", "reader"} {
		g.logIn(role)
		g.run("status")
	}
}
