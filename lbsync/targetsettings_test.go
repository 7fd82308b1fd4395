package lbsync_test

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/settings"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// A settingsDriver begins a service with a line such as "a 1 leastconn h2c", which counts its hosts. Its check rejects "source".
type settingsDriver struct {
	*balancer
	options map[string]config.Service
}

func (d *settingsDriver) Render(pools []pool.Pool) (file []byte, _ error) {
	for _, p := range pools {
		s := d.options[p.Name]
		line := fmt.Sprintln(p.Name, len(p.Servers), s.Balance, s.Protocol)
		file = fmt.Appendln(file, strings.Join(strings.Fields(line), " "))
		for _, server := range p.Servers {
			file = fmt.Appendln(file, server.Name())
		}
	}
	return file, nil
}

func (d *settingsDriver) CheckCandidate(ctx context.Context, path string) error {
	if text, _ := os.ReadFile(path); strings.Contains(string(text), setting.SourceIP) {
		return errBroken
	}
	return d.balancer.CheckCandidate(ctx, path)
}

func (d *settingsDriver) Resolve(service string, own config.Service, wanted setting.Values) setting.States {
	return settings.Resolve(service, own, wanted)
}

func (d *settingsDriver) Revision() uint64 { return 0 }

// A settingsRig has the service a with one host and "balance leastconn", and an open question about it. Its Syncer does not run yet.
type settingsRig struct {
	*rig
	t *testing.T
}

func playSettings(t *testing.T, play func(r settingsRig)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := settingsRig{newRig(t, "a"), t}
		r.prepare = func(target *lbsync.Target) {
			d := &settingsDriver{balancer: &r.balancer}
			target.Driver = d
			target.Settings = d
			target.SetServices = func(_ []string, options map[string]config.Service) error {
				d.options = options
				return nil
			}
		}
		r.registry.Set("/a", "h1", "192.0.2.1")
		r.set("a/balance", setting.LeastConn)
		r.set("a@q", "")
		play(r)
	})
}

func (r settingsRig) set(key, value string) { r.registry.Set(dirs.Settings, key, value) }

// settlesAt checks what the load balancer runs when all has come to rest.
func (r settingsRig) settlesAt(want string) {
	r.t.Helper()
	time.Sleep(2 * time.Second)
	if got, _, _ := strings.Cut(r.now(), "\n"); got != want {
		r.t.Fatalf("the load balancer runs %q, want %q", got, want)
	}
}

func (r settingsRig) wantBalance(want setting.State) {
	r.t.Helper()
	got := r.settingsReport().StatesOf("a")[setting.Balance]
	got.Help = ""
	if got != want {
		r.t.Errorf("balance is reported as %+v, want %+v", got, want)
	}
}

func (r *rig) settingsReport() setting.Report {
	for key, text := range r.registry.Reports() {
		report, err := setting.ParseReport(text)
		if err == nil && path.Dir(key) == reports.Settings.Dir(dirs.Reports) {
			return report
		}
	}
	return setting.Report{}
}

var (
	errUnreachable = &client.UnavailableError{}
	keptLeastConn  = setting.State{Value: setting.LeastConn, Source: setting.FromRegistry, Kept: true}
)

func TestSettingsComeBeforeTheFirstHost(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		r.registry.Fail(dirs.Settings, errUnreachable)
		r.start(r.t)
		r.settlesAt("")
		r.registry.Fail(dirs.Settings, nil)
		r.settlesAt("a 1 leastconn")
		if r.reloads() != 1 {
			r.t.Errorf("%d reloads, want 1", r.reloads())
		}
	})
}

func TestUnreachableSettingsHoldUpHostsOnlyBriefly(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		r.registry.Fail(dirs.Settings, errBroken)
		r.start(r.t)
		r.settlesAt("")
		time.Sleep(8 * time.Second)
		r.settlesAt("a 1")
	})
}

func TestForbiddenSettingsHoldUpNoHost(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		r.registry.Fail(dirs.Settings, &client.Error{Status: 401, Code: client.CodeUnauthorized})
		r.start(r.t)
		r.settlesAt("a 1")
		if r.settingsReport().Error == "" {
			r.t.Error("the report does not say that the settings cannot be read")
		}
		r.registry.Fail(dirs.Settings, nil)
		r.settlesAt("a 1 leastconn")
		if reason := r.settingsReport().Error; reason != "" {
			r.t.Errorf("the report still says %q", reason)
		}
	})
}

func TestSettingsAreConfirmedWithoutHosts(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		r.registry.Forget("/a")
		r.start(r.t)
		r.settlesAt("")
		if a := r.settingsReport().Answers["q"]; !a.AwaitsHost || a.States[setting.Balance].Value != setting.LeastConn {
			r.t.Errorf("the answer is %+v", a)
		}
	})
}

func TestSettingsOutlastRestarts(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		stop := r.start(r.t)
		r.settlesAt("a 1 leastconn")
		stop()

		r.registry.Fail("/a", errUnreachable)
		r.registry.Fail(dirs.Settings, errUnreachable)
		stop = r.start(r.t)
		r.settlesAt("a 1 leastconn")

		r.registry.Forget(dirs.Settings)
		r.registry.Fail("/a", nil)
		r.registry.Fail(dirs.Settings, nil)
		r.settlesAt("a 1 leastconn")
		r.wantBalance(keptLeastConn)
		stop()

		r.set("a/balance", setting.Unset)
		r.start(r.t)
		r.settlesAt("a 1")
	})
}

func TestNoFileIsSavedBeforeTheFirstSetting(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		r.registry.Forget(dirs.Settings)
		r.start(r.t)
		r.settlesAt("a 1")
		if left, _ := filepath.Glob(filepath.Join(filepath.Dir(r.path), "*settings")); left != nil {
			r.t.Errorf("%v is left", left)
		}
	})
}

func TestSettingsOutlastAReloadWithoutTheRegistry(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		stop := r.start(r.t)
		r.settlesAt("a 1 leastconn")
		r.registry.Fail(dirs.Settings, errUnreachable)
		previous := r.syncer
		stop()
		r.renew(r.t).Succeed(previous)
		lbtest.Run(r.t, r.syncer)
		r.registry.Set("/a", "h2", "192.0.2.2")
		r.settlesAt("a 2 leastconn")
	})
}

func TestInvalidSettingKeepsItsLastGoodValue(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		stop := r.start(r.t)
		r.settlesAt("a 1 leastconn")
		r.set("a/balance", "first\n    server x 192.0.2.9:80")
		r.set("a/colour", "blue")
		r.set("a/protocol", setting.H2C)
		r.settlesAt("a 1 leastconn h2c")
		stop()
		r.start(r.t)
		r.settlesAt("a 1 leastconn h2c")
		r.wantBalance(keptLeastConn)
		r.registry.Delete(dirs.Settings, "a/balance")
		r.settlesAt("a 1 h2c")
	})
}

func TestRefusedSettingHoldsUpNothingElse(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		r.start(r.t)
		r.settlesAt("a 1 leastconn")
		r.set("a/balance", setting.SourceIP)
		r.set("a/protocol", setting.H2C)
		r.registry.Set("/a", "h2", "192.0.2.2")
		r.settlesAt("a 2 leastconn h2c")
		reloads := r.reloads()
		time.Sleep(time.Minute) // It is tried again.
		r.wantBalance(setting.State{Value: setting.LeastConn, Source: setting.FromRegistry, Ignored: setting.SourceIP})
		if r.reloads() != reloads || !r.target().InSync {
			r.t.Errorf("%d further reloads, in sync: %t", r.reloads()-reloads, r.target().InSync)
		}
	})
}

func TestSettingIsNeitherConfirmedNorBlamedAfterAFailure(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		r.start(r.t)
		for _, step := range []lbsync.Step{lbsync.StepCheck, lbsync.StepReload} {
			r.set("a/balance", setting.LeastConn)
			r.settlesAt("a 1 leastconn")
			r.breakAt(step, errBroken)
			r.set("a/balance", setting.RoundRobin)
			r.settlesAt("a 1 leastconn")
			r.wantBalance(setting.State{Value: setting.LeastConn, Source: setting.FromRegistry})
			report := r.settingsReport()
			if report.Answers["q"].Registry[setting.Balance] != setting.LeastConn || !strings.Contains(report.Error, string(step)) {
				r.t.Errorf("after a failed %s, the report is %s", step, report.Text())
			}
			r.breakAt(step, nil)
			r.settlesAt("a 1 roundrobin")
		}
	})
}

func TestDryRunAndOnceHaveTheSettings(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		previews, err := r.renew(r.t).DryRun(r.t.Context())
		written, _ := os.ReadDir(filepath.Dir(r.path))
		if err != nil || !strings.HasPrefix(string(previews[0].After), "a 1 leastconn\n") || len(written) > 0 {
			r.t.Errorf("the dry run returns %+v and %v, and writes %v", previews, err, written)
		}
		if err := r.once(r.t); err != nil {
			r.t.Fatal(err)
		}
		r.settlesAt("a 1 leastconn")
	})
}

func TestRefusedSettingKeepsItsPreviousValueAfterARestart(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		stop := r.start(r.t)
		r.settlesAt("a 1 leastconn")
		r.set("a/balance", setting.SourceIP)
		r.settlesAt("a 1 leastconn")
		stop()
		r.start(r.t)
		r.settlesAt("a 1 leastconn")
	})
}

func (r settingsRig) failRegistry(err error) {
	r.registry.Fail("/a", err)
	r.registry.Fail(dirs.Settings, err)
}

func (r settingsRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func TestSettingsOutlastTheLossOfTheirFile(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		stop := r.start(r.t)
		r.settlesAt("a 1 leastconn")
		stop()
		saved, _ := filepath.Glob(filepath.Join(filepath.Dir(r.path), "*settings"))
		r.must(os.Truncate(saved[0], 1))

		r.failRegistry(errUnreachable)
		r.start(r.t)
		r.settlesAt("a 1 leastconn")
		r.set("a/balance", setting.Unset)
		r.failRegistry(nil)
		r.settlesAt("a 1")
	})
}

func TestAppliedSettingDoesNotOutlastItsDeletion(t *testing.T) {
	playSettings(t, func(r settingsRig) {
		stop := r.start(r.t)
		r.settlesAt("a 1 leastconn")
		r.breakAt(lbsync.StepCheck, errBroken)
		r.registry.Delete(dirs.Settings, "a/balance")
		r.settlesAt("a 1 leastconn")
		stop()
		r.breakAt(lbsync.StepCheck, nil)
		r.start(r.t)
		r.settlesAt("a 1")
	})
}

// A state directory falls behind while it is full or read-only.
func TestOutdatedStateUndoesNoSetting(t *testing.T) {
	for value, want := range map[string]string{setting.RoundRobin: "a 1 roundrobin", setting.Unset: "a 1"} {
		t.Run(value, func(t *testing.T) {
			playSettings(t, func(r settingsRig) {
				r.state = r.t.TempDir()
				stop := r.start(r.t)
				r.settlesAt("a 1 leastconn")
				outdated := r.t.TempDir()
				r.must(os.CopyFS(outdated, os.DirFS(r.state)))
				r.set("a/balance", value)
				r.settlesAt(want)
				stop()

				r.state = outdated
				r.failRegistry(errUnreachable)
				r.start(r.t)
				r.settlesAt(want)
			})
		})
	}
}
