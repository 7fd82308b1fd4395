package haproxy

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
)

// A meter counts the bytes of HAProxy's replies, without the polls for a first check: their number depends on timing.
type meter struct {
	haproxyapi.Sender
	bytes int
}

func (m *meter) Send(ctx context.Context, command string, more ...string) (string, error) {
	reply, err := m.Sender.Send(ctx, command, more...)
	if !strings.HasPrefix(command, haproxyapi.CmdStat+" -1 4 ") {
		m.bytes += len(reply)
	}
	return reply, err
}

// A patientSender ignores deadlines such as [oldTimeout]. A round that misses one is rightly incomplete, and the next is not limited.
type patientSender struct{ haproxyapi.Sender }

func (s patientSender) Send(ctx context.Context, command string, more ...string) (string, error) {
	return s.Sender.Send(context.WithoutCancel(ctx), command, more...)
}

// newLargeRig runs services of five hosts, which are hardly ever checked. The frontend has the name of the first backend, if HAProxy
// allows that, and leads to it. Its hosts are backups.
func newLargeRig(t *testing.T, services int) (*liveRig, []pool.Pool) {
	t.Helper()
	r, pools := prepareLiveRig(t), make([]pool.Pool, services)
	r.own, r.conf.Bind, r.conf.Services = filepath.Join(r.dir, "own.cfg"), "", nil
	r.conf.Check = config.Command{r.conf.Check[0], "-c", "-f", r.own, "-f", "{file}"}
	for i := range pools {
		pools[i].Name = fmt.Sprintf("service%d", i)
		r.conf.Services = append(r.conf.Services, pools[i].Name)
		for n := range 5 {
			s := hostAt(5*i + n + 1)
			s.Backup = i == 0
			pools[i].Servers = append(pools[i].Servers, s)
		}
	}
	frontend := "service0"
	if (&Driver{conf: r.conf, options: Options{CheckTimeout: checkTimeout}}).needsUniqueNames(t.Context()) {
		frontend = "own"
	}
	writeFile(t, r.own, "global\n stats socket "+r.conf.RuntimeSocket+" level admin\n"+
		"defaults\n mode http\n timeout connect 1s\n timeout client 5s\n timeout server 5s\n default-server inter 24h\n"+
		"frontend "+frontend+"\n bind 127.0.0.1:"+r.port+"\n default_backend service0\n")
	r.driver = r.newDriver(t)
	r.driver.old.master = patientSender{r.driver.master}
	file, err := r.driver.Render(pools)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, r.config, string(file))
	r.launch(t)
	syncPools(t, r.driver, pools)
	return r, pools
}

// syncPools is limited to the changed services, if there are any.
func syncPools(t *testing.T, d *Driver, pools []pool.Pool, changed ...string) lbsync.SyncResult {
	t.Helper()
	file, err := d.Render(pools)
	if err != nil {
		t.Fatal(err)
	}
	if changed != nil {
		d.limitSync(changed)
	}
	result, err := d.Sync(t.Context(), file)
	if err != nil || !d.isSettled(result) {
		t.Fatalf("%v; reload: %q; incomplete: %q", err, result.ReloadReason, result.IncompleteReason)
	}
	return result
}

func TestLimitedSyncReadsLittleAndLeavesDriftToTheNext(t *testing.T) {
	t.Parallel()
	r, pools := newLargeRig(t, 100)
	one, socket := lbtest.NewBackend(t, "one", "127.2.0.1"), &meter{Sender: asOperator(r.driver.runtime)}
	if err := sendSilent(t.Context(), socket, setState(ref{"service7", pools[7].Servers[0].Name()}, "maint")); err != nil {
		t.Fatal(err)
	}
	r.driver.runtime = through(r.driver.runtime, func(next haproxyapi.Sender) haproxyapi.Sender {
		socket.Sender = next
		return socket
	})
	pools[0].Servers[0].State = pool.Drain
	pools[0].Servers = append(pools[0].Servers, pool.Server{Addr: netip.MustParseAddrPort(one.Addr), Weight: 1, State: pool.Up})
	socket.bytes = 0
	result := syncPools(t, r.driver, pools, "service0")
	if !result.Partial || len(result.Servers) != 501 || socket.bytes > 16_000 { // All backends have 200,000.
		t.Errorf("partial is %v, with %d servers from %d bytes", result.Partial, len(result.Servers), socket.bytes)
	}
	if !lbtest.Only(t.Context(), r.port, "one") {
		t.Error("the new host does not get the requests")
	}
	if result = syncPools(t, r.driver, pools); result.Partial || result.Commands == 0 {
		t.Errorf("the next Sync: partial is %v, with %d commands", result.Partial, result.Commands)
	}
	worker, err := r.readWorker(t)
	if err != nil || worker.backends["service7"][pools[7].Servers[0].Name()].maint {
		t.Errorf("the drift is not repaired: %v", err)
	}
}
