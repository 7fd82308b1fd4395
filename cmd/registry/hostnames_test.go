package main

import (
	"sync"
	"testing"
	"testing/synctest"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
)

const (
	valueWithID  = `{"addr":"10.0.1.1:8080","instance_id":"i-1"}`
	servedWithID = "fe1 10.0.1.1:8080 up 0 " + valueWithID
)

func TestHostNames(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	f := newFleet(t)
	names := []string{"fe1", "frontends/fe1", "/frontends/fe1", "10.0.1.1", "10.0.1.1:8080", "i-1"}
	names = append(names, "s_10.0.1.1_8080", "frontends/s_10.0.1.1_8080")
	nodetest.Set(t, f.Client, "/frontends/fe1", valueWithID)
	f.report("lb1", servedWithID, otherHost)
	for _, name := range names {
		f.want("why "+name, 0, "registered as")
		f.want("applied "+name, 0, "serves it")
		f.want("drain "+name, 0)
		f.want("hosts frontends --json", 0, `"state":"drain"`)
		f.want("undrain "+name, 0, ": undrained")
	}
	f.want("drain fe1", 0, "/frontends/fe1: drained")
	nodetest.Remove(t, f.Client, "/frontends/fe1")
	f.want("undrain fe1", 0, "/frontends/fe1: undrained")
	f.report("lb1")
	var waits sync.WaitGroup
	for _, name := range names { // The node's history has the host.
		f.want("why "+name, 0, "removed")
		waits.Go(func() { f.want("applied --gone "+name, 0) })
	}
	waits.Wait()
	f.want("applied fe9", exitFailure, `no host matches "fe9"`)
	f.want("applied fe9 --gone", exitFailure, `no host matches "fe9"`)
}

func TestAmbiguousHostName(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/web/fe1", valueWithID)
	nodetest.Set(t, f.Client, "/api/fe1", `{"addr":"10.0.1.2:80","instance_id":"i-2"}`)
	for _, command := range []string{"applied", "applied --gone", "drain"} {
		f.want(command+" fe1", exitFailure, "ambiguous", "/api/fe1, /web/fe1")
	}
}

// The host /frontends/fe1 is gone. That proves nothing about another one that the same short name may refer to.
func TestGoneByShortName(t *testing.T) {
	t.Parallel()
	silent := reports.Member{ID: "0a1b2c3d", Name: "lb2", Prefixes: []string{"/api"}}
	for name, tt := range map[string]struct {
		host   string
		other  func(f fleet)
		code   int
		stderr string
	}{
		"served without an entry": {"fe1", func(f fleet) { f.reportFor("/api", 0, "lb2", "fe1 10.0.1.1:81 up 0 v") }, exitFailure, "/api/fe1"},
		"address":                 {"10.0.1.1", func(f fleet) { f.reportFor("/api", 0, "lb2", "x 10.0.1.1:81 leaving 3 v") }, exitFailure, "/api/x"},
		"unknown key":             {"fe1", func(f fleet) { f.reportFor("/api", 0, "lb2", "- 10.0.1.1:81 up 0 -") }, exitUnknown, "lb2"},
		"unknown instance":        {"i-1", func(f fleet) { f.reportFor("/api", 0, "lb2", "x 10.0.2.1:81 up 0 v") }, exitUnknown, "/api/x"},
		"silent": {
			"fe1", func(f fleet) { nodetest.Set(f.t, f.Client, silent.Key(dirs.Reports), silent.Text()) }, exitUnknown,
			"lb2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newMemoryFleet(t)
				nodetest.Set(t, f.Client, "/frontends/fe1", `{"addr":"10.0.1.1:8080","instance_id":"i-1","state":"drain"}`)
				f.report("lb1")
				f.want("applied --gone "+tt.host, 0)
				tt.other(f)
				f.want("applied --gone "+tt.host, tt.code, tt.stderr)
				f.want("applied --gone /frontends/fe1", 0)
			})
		})
	}
}

// A name is also a top-level key, and that of a drained machine.
func TestWhyOfTopLevelName(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/web/fe1", "10.0.1.1:80")
	nodetest.Set(t, f.Client, "/api/fe1", "10.0.1.1:81")
	f.want("drain fe1", 0)
	f.want("why fe1", 0, "drained by", "/api/fe1:", "/web/fe1:")

	nodetest.Set(t, f.Client, "/color", "red")
	nodetest.Set(t, f.Client, "/settings/color", "blue")
	nodetest.Remove(t, f.Client, "/settings/color")
	f.want("why color", 0, "red")
}
