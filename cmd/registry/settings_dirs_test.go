package main

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

var hasProblems = regexp.MustCompile(`(?m)^rollcall_problems\S* [1-9]`)

func TestSettingsAreNoService(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	nodetest.Set(t, f.Client, "/frontends/fe2", "10.0.1.2:8080")
	f.report("lb1", servedFe1, otherHost)
	nodetest.Set(t, f.Client, "/creds/db/host", "10.0.1.1:5432")
	nodetest.Set(t, f.Client, "/creds/db/password", "swordfish")
	nodetest.Set(t, f.Client, "/static/s1", "10.0.2.1:80")
	nodetest.Set(t, f.Client, "/mixed/m1", "10.0.3.1:80")
	nodetest.Set(t, f.Client, "/mixed/m2", "m2.example:80")

	for _, command := range []string{"status", "status --json", "services", "hosts"} {
		got := f.want(command, 0)
		if strings.Contains(got, "/creds") || !strings.Contains(got, "/static") {
			t.Errorf("%s:\n%s", command, got)
		}
	}
	for _, path := range []string{"/ui", "/metrics"} {
		got, err := measure.Get(t.Context(), http.DefaultClient, f.url+path)
		if err != nil || strings.Contains(got, "/creds/db") || hasProblems.MatchString(got) {
			t.Errorf("%s judges the settings: %v", path, err)
		}
	}
	f.want("why 10.0.1.1", 0, "10.0.1.1:8080")
	f.want("hosts mixed", 0, "/mixed/m1", "/mixed/m2")
	f.want("pool mixed", 0, "m1", "m2")
	f.want("why 10.0.3.1", 0, "10.0.3.1:80")
}

func TestExpiredSettingIsNoHost(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/config/db/host", "10.0.0.5:5432")
	if _, err := f.Set(t.Context(), "/config/db/leader", "db1.example.com", client.SetOptions{TTL: time.Second}); err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, patience, "the setting expires", func() bool {
		_, err := f.Get(t.Context(), "/config/db/leader", client.GetOptions{})
		return client.IsNotFound(err)
	})
	if got := f.want("hosts", 0); strings.Contains(got, "leader") {
		t.Error(got)
	}
	f.want("why leader", exitFailure, "no history found")
}
