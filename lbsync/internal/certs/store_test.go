package certs

import (
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/route"
	"rollcall/internal/security/sitekeys"
	"rollcall/registry/client"
)

const issuedA = https.IssuedDir + "/a.test"

// play runs a case with a fake clock.
func play(t *testing.T, name string, steps func(r *rig)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { steps(newRig(t)) })
	})
}

func TestBadCertificateCostsOnlyItsRenewal(t *testing.T) {
	for fault, spoil := range map[string]func(*rig){
		"is invalid":  func(r *rig) { r.values[issuedA] = "rubbish" },
		"is not for":  func(r *rig) { r.values[issuedA] = r.values[https.IssuedDir+"/b.test"] },
		"has expired": func(r *rig) { r.store(https.IssuedDir, r.pair("bad", trusted, -day, "a.test")) },
		"not valid yet": func(r *rig) {
			r.store(https.IssuedDir, trusted.Issue(time.Now().Add(day), time.Now().Add(2*day), "a.test"))
		},
		"does not trust": func(r *rig) { r.store(https.IssuedDir, r.pair("bad", staging, day, "a.test")) },
		"does not match": func(r *rig) { r.keys[issuedA] = client.SiteKey{PEM: string(staging.KeyPEM())} },
		"short key":      func(r *rig) { r.outlet.rejects = map[https.Name]string{"a.test": "short key"} },
	} {
		play(t, fault, func(r *rig) {
			r.issue("good", "a.test")
			r.want("a.test=good>")
			r.issue("bad", "a.test")
			r.issue("other", "b.test")
			spoil(r)
			r.want("a.test=good> b.test=other>")
			r.wantFiles("a.test=good b.test=other")
			time.Sleep(faultDelay)
			r.wantFault("a.test", fault)
			r.wantFault("b.test", "")

			r.outlet.rejects = nil
			r.issue("next", "a.test")
			r.want("a.test=next> b.test=other>")
			r.wantFault("a.test", "")
		})
	}
}

func TestAbsenceRemovesNothing(t *testing.T) {
	for name, lose := range map[string]func(*rig){
		"registry":     func(r *rig) { r.isAway = true },
		"certificate":  func(r *rig) { delete(r.values, issuedA) },
		"wildcard":     func(r *rig) { delete(r.values, https.UploadedDir+"/*.w.test") },
		"confirmation": func(r *rig) { delete(r.values, https.ConfirmedDir+"/a.test") },
		"mode":         func(r *rig) { delete(r.values, https.ModesDir+"/cdn.w.test") },
		"all": func(r *rig) {
			r.values = nil
			r.routes = nil
		},
	} {
		play(t, name, func(r *rig) {
			const all = "*.w.test=wild a.test=one> b.w.test=wild> cdn.w.test=wild"
			r.issue("one", "a.test")
			r.upload("wild", day, "*.w.test")
			r.publish("b.w.test")
			r.publish("cdn.w.test")
			r.values[https.ModesDir+"/cdn.w.test"] = string(https.NoRedirect)
			r.want(all)
			before := r.outlet.goal
			lose(r)
			r.want(all)
			r.restart()
			r.want(all)
			if name != "wildcard" && !r.outlet.goal.asksForSame(before) { // Without the wildcard, nodes order for its names.
				r.t.Error("the goal has changed, so nginx would be reloaded")
			}
		})
	}
}

func TestRemoval(t *testing.T) {
	play(t, "while lbsync was stopped", func(r *rig) {
		r.issue("one", "a.test")
		r.upload("two", day, "b.test", "c.test")
		r.want("a.test=one> b.test=two c.test=two")
		r.values[issuedA] = https.Removed
		r.values[https.UploadedDir+"/b.test"] = https.Removed
		r.restart()
		r.want("")
		r.wantFiles("")
	})
	play(t, "waits for all load balancers", func(r *rig) {
		second := &fakeOutlet{t: r.t}
		r.add(second)
		r.issue("one", "a.test")
		r.settle()
		second.err = errors.New("hung")
		r.values[issuedA] = https.Removed
		r.want("")
		r.wantFiles("a.test=one")
		second.err = nil
		r.settle()
		r.wantFiles("")
	})
	play(t, "of a file that the operator names", func(r *rig) {
		r.outlet.named = "a.test.pem"
		r.issue("one", "a.test")
		r.settle()
		r.values[issuedA] = https.Removed
		r.want("a.test=one")
		r.wantFault("a.test", "from site.conf")
		r.outlet.named = ""
		r.want("")
	})
	play(t, "of an upload leaves no gap", func(r *rig) {
		r.issue("issued", "a.test")
		r.upload("own", day, "a.test")
		r.want("a.test=own>")
		r.values[https.UploadedDir+"/a.test"] = https.Removed
		r.want("a.test=issued>")
	})
	play(t, "of one name from an upload", func(r *rig) {
		r.upload("both", day, "a.test", "b.test")
		r.settle()
		r.upload("one", day, "a.test")
		r.want("a.test=one")
	})
	play(t, "after expiry", func(r *rig) {
		r.issue("one", "a.test")
		r.issue("two", "b.test")
		r.settle()
		r.routes = r.routes[:1]
		r.want("a.test=one> b.test=two")
		if served := r.manager.Served(); len(served) != 1 || served["a.test"] == nil {
			r.t.Errorf("the metrics have %d names, want only a.test", len(served))
		}
		time.Sleep(day)
		r.want("a.test=one>") // Plain HTTP would be a silent downgrade.
		r.wantFiles("a.test=one")
		r.values = nil
		r.want("a.test=one>")
	})
}

func TestNoFileShadowsAnother(t *testing.T) {
	play(t, "wildcard", func(r *rig) {
		r.outlet.named = "b.w.test.pem"
		r.issue("one", "a.w.test")
		r.issue("two", "b.w.test")
		r.settle()
		r.upload("bad", day, "*.w.test")
		r.outlet.rejects = map[https.Name]string{"*.w.test": "short key", "b.w.test": "short key"}
		r.wantFault("a.w.test", "short key")
		r.wantFiles("a.w.test=one b.w.test=two")

		r.outlet.rejects = nil
		r.upload("wild", day, "*.w.test")
		r.want("*.w.test=wild a.w.test=wild> b.w.test=wild>")
		r.wantFiles("*.w.test=wild b.w.test=wild")
	})
	play(t, "expired with several names", func(r *rig) {
		r.upload("both", time.Hour, "a.test", "b.test")
		r.issue("issued", "b.test")
		r.want("a.test=both b.test=both>")
		time.Sleep(time.Hour)
		r.wantFault("a.test", "expired")
		r.wantFiles("b.test=issued")
	})
	play(t, "expired wildcard above RSA", func(r *rig) {
		r.upload("wild", time.Hour, "*.w.test")
		r.settle()
		time.Sleep(time.Hour)
		key, err := rsa.GenerateKey(rand.Reader, 2048)
		must(r.t, err)
		pair := trusted.IssueFor(key, time.Now(), time.Now().Add(day), "a.w.test")
		r.labels[https.IDOf(pair.Chain())] = "rsa"
		r.store(https.UploadedDir, pair)
		r.settle()
		r.settle()
		r.wantFiles("a.w.test=rsa")
	})
}

func TestRedirectNeedsAUsableCertificate(t *testing.T) {
	play(t, "untrusted", func(r *rig) {
		r.publish("a.test")
		r.store(https.IssuedDir, r.pair("staging", staging, day, "a.test"))
		r.want("a.test=staging")
		if !r.settle().Sites["a.test"].IsUntrusted {
			r.t.Error("it is not reported as untrusted")
		}
		r.trust(staging)
		time.Sleep(rootsAge)
		r.want("a.test=staging>")
	})
	play(t, "not loaded", func(r *rig) {
		r.issue("one", "a.test")
		r.outlet.outcome.Refused = map[https.Name]string{"a.test": "too large"}
		r.want("a.test=")
		r.wantFault("a.test", "too large")
		r.outlet.outcome.Refused = nil
		r.want("a.test=one>")
	})
}

// lbsync has seen the latest certificate at a node that is gone. The node that it asks for the key has another one.
func TestKeyOfAnotherCertificate(t *testing.T) {
	for name, tt := range map[string]struct {
		dir         string
		ca          httpstest.Pair
		newer, left time.Duration
		want, fault string
	}{
		"a renewal":        {https.IssuedDir, trusted, time.Second, 80 * day, "other", ""},
		"an overdue one":   {https.IssuedDir, trusted, time.Second, day, "other", "has another certificate"},
		"an older one":     {https.IssuedDir, trusted, -time.Second, 2 * day, "installed", "has another certificate"},
		"an expired one":   {https.IssuedDir, trusted, time.Second, -time.Hour, "installed", "has another certificate"},
		"an untrusted one": {https.IssuedDir, staging, time.Second, day, "installed", "has another certificate"},
		"an upload":        {https.UploadedDir, trusted, time.Second, day, "installed", "has another certificate"},
	} {
		play(t, name, func(r *rig) {
			installed := r.issue("installed", "a.test")
			r.want("a.test=installed>")
			other := tt.ca.Issue(installed.Cert.NotBefore.Add(tt.newer), time.Now().Add(tt.left), "a.test")
			r.labels[other.Stored(https.Origin{}).ID()] = "other"
			latest := r.pair("latest", trusted, 90*day, "a.test")
			r.store(tt.dir, latest)
			r.keys[tt.dir+"/a.test"] = keyOf(other)
			r.want("a.test=" + tt.want + ">")
			time.Sleep(faultDelay)
			r.wantFault("a.test", tt.fault)
			if !r.balancer.IsLoaded() {
				r.t.Error("it is still loading")
			}
			r.keys[tt.dir+"/a.test"] = keyOf(latest)
			time.Sleep(maxRetry)
			r.want("a.test=latest>")
		})
	}
}

func TestKeys(t *testing.T) {
	play(t, "from a node that lags", func(r *rig) {
		r.issue("one", "a.test")
		keys := maps.Clone(r.keys)
		clear(r.keys)
		r.want("")
		if r.balancer.IsLoaded() || len(r.asked) != 1 {
			r.t.Errorf("loaded: %t, after %d requests", r.balancer.IsLoaded(), len(r.asked))
		}
		r.keys = keys
		time.Sleep(minRetry)
		r.want("a.test=one>")
		if !r.balancer.IsLoaded() {
			r.t.Error("it is still loading")
		}
	})
	play(t, "only within the limits, and once", func(r *rig) {
		r.limits = route.Limits{{Domains: []string{"a.test", "b.test"}, Services: []string{"*"}}}
		r.issue("one", "a.test")
		r.issue("two", "b.test")
		r.issue("three", "c.test")
		for range 2 {
			r.restart()
			r.want("a.test=one> b.test=two>")
		}
		if got := fmt.Sprint(r.asked); got != "[[/_https/certs/a.test /_https/certs/b.test]]" {
			r.t.Errorf("it has asked for %s", got)
		}
	})
	play(t, "all of the script's names with its token", func(r *rig) {
		r.limits = route.Limits{{Domains: []string{"a.test"}, Services: []string{"*"}}}
		must(r.t, r.options.Dir.create())
		must(r.t, os.WriteFile(filepath.Join(string(r.options.Dir), "token"), []byte("rc-https-"+thumbprint+".secret"), 0o600))
		r.issue("one", "b.test")
		r.restart()
		r.want("b.test=one>")
	})
	play(t, "none without routes and lines", func(r *rig) {
		r.outlet.outcome.IsConfigured = false
		r.issue("one", "a.test")
		if report := r.settle(); !report.IsExempt || len(r.asked) > 0 {
			r.t.Errorf("it has asked for %s: %+v", r.asked, report)
		}
	})
}

func TestNothingHappensWithoutHTTPS(t *testing.T) {
	for _, isOff := range []bool{false, true} {
		r := newRig(t)
		r.issue("one", "a.test")
		r.options.IsOff = isOff
		if !isOff {
			r.values = nil
		}
		r.restart()
		report := r.settle()
		if _, err := os.Stat(string(r.options.Dir)); err == nil || r.outlet.goal.Dir != "" || report.IsExempt != isOff {
			t.Errorf("off: %t: directory: %v, report: %+v", isOff, err, report)
		}
		if !r.balancer.IsLoaded() || r.manager.Served() != nil {
			t.Errorf("off: %t: it waits for certificates, or hides the script's metrics", isOff)
		}
	}
}

func TestScriptsFilesAreAdopted(t *testing.T) {
	r := newRig(t)
	dir := r.options.Dir
	token := sitekeys.Token("rc-https-" + thumbprint + ".secret")
	left := r.pair("left", trusted, day, "a.test")
	must(t, dir.create())
	must(t, os.WriteFile(filepath.Join(string(dir), "token"), []byte(token+"\n"), 0o600))
	must(t, os.WriteFile(dir.File("a.test"), append(left.CertPEM(), left.KeyPEM()...), 0o600))
	r.isAway = true
	r.want("") // The script's list of names stays as it is.

	r.isAway = false
	delete(r.values, https.ThumbprintKey)
	added := r.pair("added", trusted, day, "b.test")
	key, err := token.Seal(added.Key)
	must(t, err)
	stored := added.Stored(https.Origin{})
	stored.Key = key
	r.values[https.IssuedDir+"/b.test"] = stored.Text()
	r.want("a.test=left> b.test=added>")
	if len(r.asked) > 0 || r.outlet.goal.Thumbprint != thumbprint {
		t.Errorf("it needs a new node: asked for %s, thumbprint %q", r.asked, r.outlet.goal.Thumbprint)
	}

	for _, name := range []string{"a.test", "b.test"} {
		r.issue("renewed", name)
		delete(r.values, https.ConfirmedDir+"/"+name)
	}
	r.restart()
	r.want("a.test=renewed> b.test=renewed>")
}

func TestDamagedFilesAreRepaired(t *testing.T) {
	r := newRig(t)
	r.issue("one", "a.test")
	r.issue("two", "b.test")
	r.settle()
	r.isAway = true
	must(t, os.Truncate(r.options.Dir.File("a.test"), 100))
	must(t, os.Remove(r.options.Dir.File("b.test")))
	r.want("a.test=one> b.test=two>")
	r.wantFiles("a.test=one b.test=two")
	info, err := os.Stat(r.options.Dir.File("a.test"))
	must(t, err)
	if info.Mode() != 0o600 {
		t.Errorf("the mode is %s", info.Mode())
	}
}

func TestSlowReloadIsNoFault(t *testing.T) {
	play(t, "for a minute", func(r *rig) {
		r.outlet.outcome.ReloadReason = "new files"
		r.issue("one", "a.test")
		r.settle()
		time.Sleep(2 * faultDelay)
		r.wantFault("a.test", "")
		time.Sleep(reloadDelay)
		r.wantFault("a.test", "does not serve")
	})
}

func TestReloadsDoNotLoop(t *testing.T) {
	reloadsInAMinute := func(r *rig, result error) (count int) {
		r.outlet.outcome.ReloadReason = "new files"
		for range 60 {
			r.settle()
			if r.balancer.ReloadReason() != "" {
				count++
				r.balancer.NoteReload(result)
			}
			time.Sleep(time.Second)
		}
		return count
	}
	play(t, "useless", func(r *rig) {
		for range 2 {
			r.issue("next", "a.test")
			if count := reloadsInAMinute(r, nil); count != maxReloads || r.settle().Error == "" {
				r.t.Errorf("%d reloads: %+v", count, r.settle())
			}
		}
	})
	play(t, "failing", func(r *rig) {
		if count := reloadsInAMinute(r, errors.New("broken")); count < 2 || count > 6 || r.settle().Error == "" {
			r.t.Errorf("%d reloads: %+v", count, r.settle())
		}
		r.outlet.outcome.ReloadReason = ""
		if problem := r.settle().Error; problem != "" {
			r.t.Errorf("after the operator's reload: %s", problem)
		}
	})
}

// PlayBrokenDisk is for an external test, because the helpers for disks import this package.
func PlayBrokenDisk(t *testing.T, disk, fault string, breakDisk func(*testing.T, string) (repair func())) {
	t.Helper()
	play(t, fault, func(r *rig) {
		r.options.Dir = Dir(disk)
		r.restart()
		r.issue("one", "a.test")
		r.settle()
		repair := breakDisk(r.t, disk)
		r.issue("two", "a.test")
		r.restart()
		r.want("a.test=one>")
		time.Sleep(faultDelay)
		r.wantFault("a.test", fault)
		r.wantFiles("a.test=one")
		repair()
		time.Sleep(maxRetry)
		r.want("a.test=two>")
	})
}
