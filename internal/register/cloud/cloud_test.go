package cloud

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/register/cloud/cloudtest"
	"rollcall/internal/test/testenv"
)

// wantNotice asks a machine for its notice.
func wantNotice(t *testing.T, m Machine, want string) {
	t.Helper()
	if got, err := m.Notice(t.Context()); err != nil || got != want {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
}

func wantDescription(t *testing.T, m Machine, want string) {
	t.Helper()
	id, zone, err := m.Describe(t.Context())
	if got := id + " " + zone; err != nil || got != want {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
}

func newMachine(t *testing.T, name string) Machine {
	t.Helper()
	m, err := New(name)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// Each state but InService is a notice. The state may be gone later: only InService lets the machine return.
func TestNoticesOfAWS(t *testing.T) {
	aws := cloudtest.NewAWS(t)
	m := newMachine(t, AWS)
	wantDescription(t, m, "i-1 eu-west-1a")
	const state, spot = "autoscaling/target-lifecycle-state", "spot/instance-action"
	const scheduled = "events/maintenance/scheduled" // The form is that in the tests of aws-node-termination-handler.
	event := func(code, state string, in time.Duration) string {
		const layout = "02 Jan 2006 15:04:05 GMT"
		at := time.Now().UTC().Add(in)
		return fmt.Sprintf(`[{"Code":%q,"State":%q,"NotBefore":%q,"NotAfter":%q}]`, code, state, at.Format(layout), at.Add(time.Hour).Format(layout))
	}
	for _, step := range []struct{ path, value, want string }{
		{state, "", ""},
		{state, "InService", ""},
		{state, "Terminated", "Terminated"},
		{state, "", "Terminated"},
		{state, "InService", ""},
		{state, "Standby", "Standby"},
		{state, "Detached", "Detached"},
		{state, "Warmed:Stopped", "Warmed:Stopped"},
		{state, "Warmed:Terminated", "Warmed:Terminated"},
		{state, "InService\n", ""},
		{spot, `{"action": "terminate", "time": "2026-12-19T17:02:00Z"}`, "spot interruption"},
		{state, "Terminated", "Terminated"},
		{state, "InService", "spot interruption"},
		{spot, "", ""},
		{scheduled, "[]", ""},
		{scheduled, event("system-reboot", "active", 72*time.Hour), ""},
		{scheduled, event("system-reboot", "active", time.Minute), "system-reboot"},
		{scheduled, event("system-reboot", "completed", -time.Minute), ""},
		{scheduled, event("system-reboot", "active", -2*time.Hour), ""},
		{scheduled, event("system-maintenance", "active", 0), ""},
	} {
		aws.Set(step.path, step.value)
		wantNotice(t, m, step.want)
	}
}

// A change is known at once, not with the next question.
func TestNoticesOfGCP(t *testing.T) {
	gcp := cloudtest.NewGCP(t)
	m := newMachine(t, GCP)
	wantDescription(t, m, "web-1 europe-west1-b")
	wantNotice(t, m, "")
	time.AfterFunc(50*time.Millisecond, func() { gcp.Set("preempted", "TRUE") })
	wantNotice(t, m, "preempted")
	gcp.Set("shutdown-details/stop-state", "PENDING_STOP")
	wantNotice(t, m, "PENDING_STOP")
	gcp.Set("shutdown-details/stop-state", "UNSPECIFIED")
	gcp.Set("preempted", "FALSE")
	gcp.Set("maintenance-event", "MIGRATE_ON_HOST_MAINTENANCE")
	wantNotice(t, m, "")
	gcp.Set("maintenance-event", "TERMINATE_ON_HOST_MAINTENANCE")
	wantNotice(t, m, "TERMINATE_ON_HOST_MAINTENANCE")
	if id, err := NumericID(t.Context()); id != "42" {
		t.Error(id, err)
	}
}

// All machines of a group see the events of each other.
func TestNoticesOfAzure(t *testing.T) {
	t.Parallel()
	events, approved := "", make(chan string, 9)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Metadata") != "true" || r.URL.Query().Get("api-version") == "":
			w.WriteHeader(http.StatusBadRequest)
		case r.URL.Path == "/metadata/instance/compute":
			fmt.Fprint(w, `{"name":"vmss_3","location":"westeurope","zone":"2","vmId":"0b2c"}`)
		case r.Method == http.MethodPost:
			body, _ := io.ReadAll(r.Body)
			approved <- string(body)
		case r.URL.Path == "/metadata/scheduledevents":
			fmt.Fprintf(w, `{"DocumentIncarnation":1,"Events":[%s]}`, events)
		}
	}))
	defer server.Close()
	m := newAzureVM(server.URL)
	wantDescription(t, m, "vmss_3 westeurope-2")
	const event = `{"EventId":"1","EventType":"%s","ResourceType":"VirtualMachine","Resources":["%s"],"EventStatus":"Scheduled"}`
	wantNotice(t, m, "")
	for _, step := range []struct{ kind, machine, want string }{
		{"Terminate", "vmss_2", ""},
		{"Terminate", "vmss_3", "Terminate"},
		{"Preempt", "vmss_3", "Preempt"},
		{"Reboot", "vmss_3", "Reboot"},
		{"Freeze", "vmss_3", ""},
	} {
		events = fmt.Sprintf(event, "Redeploy", "vmss_9") + "," + fmt.Sprintf(event, step.kind, step.machine)
		wantNotice(t, m, step.want)
	}

	// Azure's "Scheduled Events": an approval by one machine holds for all in Resources.
	for _, step := range []struct {
		in        time.Duration
		others    error
		want      string
		approvals int
	}{{72 * time.Hour, nil, "", 0}, {time.Minute, errors.New("a stranger"), "Redeploy", 0}, {time.Minute, nil, "Redeploy", 1}} {
		events = fmt.Sprintf(`{"EventId":"E","EventType":"Redeploy","Resources":["db","vmss_3"],"EventStatus":"Scheduled","NotBefore":%q}`,
			time.Now().UTC().Add(step.in).Format(http.TimeFormat))
		wantNotice(t, m, step.want)
		err := m.Approve(t.Context(), func(ids []string) error {
			if !slices.Equal(ids, []string{"db"}) {
				t.Errorf("the others are %q", ids)
			}
			return step.others
		})
		if !errors.Is(err, step.others) || len(approved) != step.approvals {
			t.Fatalf("%+v: %d approvals, %v", step, len(approved), err)
		}
	}
	if got := <-approved; got != `{"StartRequests":[{"EventId":"E"}]}` {
		t.Error(got)
	}
}

// Region and credentials come from the machine's own metadata service, whatever proxy is set. No request to AWS waits for ever.
func TestLoadAWS(t *testing.T) {
	if os.Getenv("HTTP_PROXY") != "http://127.0.0.1:1" { // A process reads that once.
		again := exec.Command(os.Args[0], "-test.run=^TestLoadAWS$")
		again.Env = []string{"HTTP_PROXY=http://127.0.0.1:1"}
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%s", out)
		}
		return
	}
	cloudtest.NewAWS(t)
	const endpoint = "AWS_EC2_METADATA_SERVICE_ENDPOINT" // 0.0.0.0 is this machine, too, but Go would ask the proxy for it.
	t.Setenv(endpoint, strings.Replace(os.Getenv(endpoint), "127.0.0.1", "0.0.0.0", 1))
	conf, err := LoadAWS(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conf.Credentials.Retrieve(t.Context()); err != nil || conf.Region != "eu-west-1" {
		t.Error(conf.Region, err)
	}
	if c, ok := conf.HTTPClient.(interface{ GetTimeout() time.Duration }); !ok || c.GetTimeout() != awsTimeout {
		t.Errorf("%T without a time-out", conf.HTTPClient)
	}
}

// With EC2's hop limit of 1, the answer with the token never reaches a container.
func TestHopLimit(t *testing.T) {
	testenv.Long(t)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer server.Close()
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.URL)
	if _, err := newEC2().Notice(t.Context()); !errors.Is(err, errHopLimit) {
		t.Error(err)
	}
}

func TestMetadataErrors(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	t.Setenv("GCE_METADATA_HOST", strings.TrimPrefix(server.URL, "http://"))
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server.URL)
	machines := []Machine{newEC2(), newGCE(), newAzureVM(server.URL)}
	for _, want := range []string{"403", "refused"} {
		for _, m := range machines {
			if notice, err := m.Notice(t.Context()); notice != "" || err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%T: %q, %v, want %s", m, notice, err, want)
			}
		}
		server.Close()
	}
}

func TestDetect(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ file, text, want string }{
		{"sys_vendor", "Amazon EC2\n", AWS},
		{"bios_version", "4.11.amazon\n", AWS},
		{"product_name", "Google Compute Engine\n", GCP},
		{"chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77\n", Azure},
		{"sys_vendor", "Google\n", ""}, // a laptop
		{"sys_vendor", "Microsoft Corporation\n", ""},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, c.file), []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := detect(dir); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// The hook is completed when the group waits by it, which may be later than the notice, and only then.
func TestCompleteHook(t *testing.T) {
	aws := cloudtest.NewAWS(t)
	for _, c := range []struct {
		hook, refusal string
		states        []string
		completed     string
	}{
		{"drain", "", []string{"Terminating:Wait"}, "drain"},
		{"drain", "", []string{"InService", "Terminating", "Terminating:Wait"}, "drain"},
		{"drain", "", []string{"Warmed:Pending:Wait"}, "drain"}, // on the way to a warm pool
		{"other", "", []string{"Terminating:Wait"}, ""},         // over, or not this one
		{"drain", "", []string{"InService", "EnteringStandby"}, ""},
		{"drain", "", []string{"Terminating:Retained"}, ""},
		{"drain", "AccessDenied", []string{"Terminating:Wait"}, ""},
	} {
		aws.SetStates(c.refusal, c.states...)
		err := completeHook(t.Context(), c.hook, time.Millisecond)
		if (err != nil) != (c.refusal != "") || aws.Completed() != c.completed {
			t.Errorf("%+v: %q, %v", c, aws.Completed(), err)
		}
	}
}
