package follow_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/setting"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
)

func (n *twoNodes) wantSettings(f *follow.Follower, want string) {
	n.t.Helper()
	nodetest.Eventually(n.t, want, func() string { return fmt.Sprint(f.Settings.Snapshot().Values["web"]) })
}

func TestOutdatedNodeUndoesNoSetting(t *testing.T) {
	t.Parallel()
	playOutdatedSettings(t, newTwoNodes(t, true))
}

// A node that is cut off notices only after some seconds that it is outdated.
func TestCutOffNodeUndoesNoSetting(t *testing.T) {
	t.Parallel()
	playOutdatedSettings(t, newTwoNodes(t, false))
}

func playOutdatedSettings(t *testing.T, n *twoNodes) {
	t.Helper()
	n.settingsFiles = []string{filepath.Join(t.TempDir(), "settings.json")}
	n.set(setting.Key("web", setting.Balance), setting.SourceIP, n.first, n.second)
	n.set(setting.Key("web", setting.Sticky), setting.Cookie, n.first, n.second)
	f, stop := n.follow(nil)
	n.set(setting.Key("web", setting.Balance), setting.LeastConn, n.first)
	n.set(setting.Key("web", setting.Sticky), setting.Unset, n.first)
	n.set(setting.Key("web", setting.Protocol), setting.H2C, n.first)
	n.wantSettings(f, "map[balance:leastconn protocol:h2c]")

	if err := n.stopFirst(); err != nil {
		t.Fatal(err)
	}
	n.set(setting.Key("web", setting.RetryOn), setting.None, n.second)
	n.wantSettings(f, "map[balance:leastconn protocol:h2c retry-on:none]")

	stop()
	n.set(setting.Key("web", setting.RetryOn), setting.Connect, n.second)
	f, _ = n.follow(nil)
	n.wantSettings(f, "map[balance:leastconn protocol:h2c retry-on:connect]")
}

func TestFailOpenFollowsItsSetting(t *testing.T) {
	t.Parallel()
	host := httptest.NewServer(http.NotFoundHandler())
	defer host.Close()
	n := newTwoNodes(t, false)
	n.cfg.Services = map[string]config.Service{"api": {Prefix: "/api"}}
	n.set("/api/h", fmt.Sprintf(`{"addr":%q,"state":"down"}`, host.Listener.Addr()), n.first)
	f, _ := n.follow(nil)
	failsOpen := func() string {
		hosts := f.Service("api").Status().Hosts
		return strconv.FormatBool(len(hosts) == 1 && hosts[0].Verdict != guard.VerdictDown)
	}
	nodetest.Eventually(t, "true", failsOpen)
	n.set(setting.Key("api", setting.FailOpen), setting.False, n.first)
	nodetest.Eventually(t, "false", failsOpen)
	n.set(setting.Key("api", setting.FailOpen), setting.Unset, n.first)
	nodetest.Eventually(t, "true", failsOpen)
}

func TestFileInPlaceOfTheSettingsHoldsUpNoHost(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, false)
	n.cfg.Services = map[string]config.Service{"api": {Prefix: "/api"}}
	n.set("/api/h", "127.0.0.1:8080", n.first)
	n.set(dirs.Settings, "x", n.first)
	began := time.Now()
	f, _ := n.follow(nil)
	nodetest.Eventually(t, "1", func() string { return strconv.Itoa(len(f.Service("api").Status().Hosts)) })
	if took := time.Since(began); took >= 10*time.Second || !f.Settings.IsUnreadable() {
		t.Errorf("the host took %s; unreadable: %t", took, f.Settings.IsUnreadable())
	}
}
