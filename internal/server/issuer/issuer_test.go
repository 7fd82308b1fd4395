package issuer

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"golang.org/x/time/rate"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/security/sitekeys"
	"rollcall/internal/test/testca"
	"rollcall/registry"
)

const stagingCA = "https://127.0.0.1:1/staging"

// A fakeCA takes half a second to validate, and as long to sign.
type fakeCA struct {
	root, staging  httpstest.Pair
	lifetime       time.Duration
	validate       func(context.Context, https.Name) error
	orders, signed atomic.Int64
}

func (*fakeCA) now() time.Time { return time.Now().UTC() }

func (*fakeCA) account(context.Context, string, string, crypto.Signer) (acme.Account, error) {
	return acme.Account{}, nil
}

func (*fakeCA) renewalInfo(context.Context, string, *x509.Certificate) (advice, error) {
	return advice{}, acme.ErrUnsupported
}

func (f *fakeCA) order(ctx context.Context, url string, a orderParams) ([]*x509.Certificate, error) {
	f.orders.Add(1)
	time.Sleep(time.Second / 2)
	if f.validate != nil {
		if err := f.validate(ctx, a.name); err != nil {
			return nil, err
		}
	}
	if err := a.approve(ctx); err != nil {
		return nil, err
	}
	f.signed.Add(1)
	time.Sleep(time.Second / 2)
	root := f.root
	if url == stagingCA {
		root = f.staging
	}
	template := &x509.Certificate{DNSNames: []string{string(a.name)}, NotBefore: time.Now(), NotAfter: time.Now().Add(f.lifetime)}
	chain, err := x509.ParseCertificates(must(x509.CreateCertificate(rand.Reader, template, root.Cert, a.key.Public(), root.Key)))
	if !https.IsSelfSigned(root.Cert) {
		chain = append(chain, root.Cert)
	}
	return chain, err
}

// offline is the CA for a node behind a firewall, and hanging for one that stops in an order.
type (
	offline struct{ *fakeCA }
	hanging struct{ *fakeCA }
)

func (offline) account(ctx context.Context, _, _ string, _ crypto.Signer) (acme.Account, error) {
	<-ctx.Done()
	return acme.Account{}, errNoResponse
}

func (hanging) order(ctx context.Context, _ string, _ orderParams) ([]*x509.Certificate, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// simulate runs a test in virtual time. The nodes are in the order of their ranks for the shop.
func simulate(t *testing.T, size int, test func(c *cluster, ca *fakeCA)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, ranked(shop, "a", []string{"b", "c", "d", "e"}[:size-1], nil)...)
		ca := &fakeCA{root: httpstest.NewCA("real"), staging: httpstest.NewCA("staging"), lifetime: 90 * day}
		c.roots.AddCert(ca.root.Cert)
		test(c, ca)
	})
}

func (c *cluster) startAll(ca acmeClient) {
	for _, node := range c.nodes {
		c.start(node, ca)
	}
}

func (c *cluster) expect(isTrue bool, what string) {
	c.t.Helper()
	if !isTrue {
		c.t.Fatalf("want %s; the order is %s", what, c.order().Text())
	}
}

func TestIdleNodesDoNothing(t *testing.T) {
	simulate(t, 3, func(c *cluster, ca *fakeCA) {
		c.set(route.Name(shop).Key(), "web")
		index := c.store.Index()
		c.startAll(ca)
		time.Sleep(time.Minute)
		c.expect(c.store.Index() == index && c.passes.Load() == 0, "no write and no pass without HTTPS")

		c.enable(testCA, shop)
		c.awaitNew(1500*time.Millisecond, nil)
		time.Sleep(2 * time.Minute)
		index = c.store.Index()
		c.passes.Store(0)
		time.Sleep(time.Hour)
		c.expect(c.store.Index() == index && c.passes.Load() <= 3*61 && ca.orders.Load() == 1, "one order, and a pass a minute")
		o := c.ask(time.Second, https.Request{ID: "1"})
		c.expect(o.Note != "" && o.Error == "" && ca.orders.Load() == 1, "a note")
	})
}

func TestOneWorkingNodeIsEnough(t *testing.T) {
	for name, startFaulty := range map[string]func(*cluster, *fakeCA){
		"older or dead": func(*cluster, *fakeCA) {},
		"offline": func(c *cluster, ca *fakeCA) {
			c.start(c.nodes[0], offline{ca})
			c.start(c.nodes[1], offline{ca})
		},
		"hung in an order": func(c *cluster, ca *fakeCA) { c.start(c.nodes[0], hanging{ca}) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, func(c *cluster, ca *fakeCA) {
				ca.lifetime = 20 * time.Second
				c.enable(testCA, shop)
				startFaulty(c, ca)
				c.start(c.nodes[2], ca)
				c.expect(c.ask(35*time.Second, https.Request{ID: "1"}).Error == "", "no error")
				for range 5 {
					previous := c.certificate()
					c.awaitNew(time.Until(previous.Validity().OverdueAt()), previous)
				}
				c.expect(ca.signed.Load() == 6, "no duplicate")
			})
		})
	}
}

func TestAllNodesOffline(t *testing.T) {
	simulate(t, 3, func(c *cluster, ca *fakeCA) {
		c.enable(testCA, shop)
		c.startAll(offline{ca})
		c.expect(strings.Contains(c.ask(30*time.Second, https.Request{ID: "1"}).Cause, "cannot reach"), "the cause")
		index := c.store.Index()
		time.Sleep(time.Hour)
		c.expect(c.store.Index() == index, "no further write")
	})
}

func TestFirstOrderWaitsForTheLoadBalancers(t *testing.T) {
	simulate(t, 3, func(c *cluster, ca *fakeCA) {
		c.enable(testCA, shop)
		c.report("lb1", https.Served{})
		c.report("lb2", https.Served{})
		c.startAll(ca)
		time.Sleep(time.Hour)
		c.expect(ca.orders.Load() == 0 && strings.Contains(c.order().Cause, "does not answer"), "a cause and no order")
		c.report("lb1", https.Served{Answers: true}, shop)
		time.Sleep(10 * time.Second)
		c.expect(ca.orders.Load() == 0, "patience with lb2")
		c.awaitNew(10*time.Second, nil)
	})
}

func TestRemovalWinsAgainstAnOrderInFlight(t *testing.T) {
	for signed, delay := range []time.Duration{300 * time.Millisecond, 800 * time.Millisecond} {
		simulate(t, 1, func(c *cluster, ca *fakeCA) {
			c.enable(testCA, shop)
			c.startAll(ca)
			time.Sleep(delay)
			c.isPaused.Store(true) // The node learns of the removal only after it has woken up.
			time.Sleep(5 * time.Second)
			c.expect(c.certificate() == nil, "no write by a stale node")
			c.set(shop.Key(https.IssuedDir), https.Removed)
			c.isPaused.Store(false)
			time.Sleep(time.Minute)
			c.expect(c.state().Issued[shop].IsRemoved && !isRunning(c.order()) && ca.signed.Load() == int64(signed), "a lasting removal")
		})
	}
}

func TestFullRegistry(t *testing.T) {
	simulate(t, 1, func(c *cluster, ca *fakeCA) {
		c.store = registry.New(registry.Options{Tag: 1, Limits: registry.Limits{Entries: 30}})
		fill := func() {
			for n := range 30 {
				_, _ = c.store.Put(registry.Key("/ballast/"+strconv.Itoa(n)), registry.PutOptions{})
			}
		}
		empty := func() { must(c.store.Delete("/ballast", registry.DeleteOptions{Recursive: true})) }
		ca.validate = func(context.Context, https.Name) error { fill(); return nil }
		c.enable(testCA, shop)
		fill()
		c.startAll(ca)
		time.Sleep(time.Minute)
		c.expect(ca.orders.Load() == 0, "no order without a stored attempt")
		empty()
		time.Sleep(time.Hour)
		c.expect(c.certificate() == nil, "no room for the certificate")
		empty()
		c.awaitNew(2*time.Second, nil)
		c.expect(ca.orders.Load() == 1, "one order")
	})
}

func TestStagingReplacesNoTrustedCertificate(t *testing.T) {
	simulate(t, 1, func(c *cluster, ca *fakeCA) {
		c.enable(stagingCA, shop)
		c.startAll(ca)
		first := c.awaitNew(2*time.Second, nil)
		c.set(https.CAKey, testCA)
		trusted := c.awaitNew(2*time.Second, first)
		c.set(https.CAKey, stagingCA)
		time.Sleep(2 * day)
		c.expect(c.certificate().ID() == trusted.ID() && ca.orders.Load() == 3, "one order, and the trusted certificate")
		c.expect(strings.Contains(c.order().Cause, "staging"), "the cause")
		c.set(https.CAKey, testCA)
		time.Sleep(time.Second)
		c.expect(c.order().Error == "" && ca.orders.Load() == 3, "the end of the error")
	})
}

func TestAnotherCAEndsTheBackOff(t *testing.T) {
	simulate(t, 3, func(c *cluster, ca *fakeCA) {
		ca.validate = func(context.Context, https.Name) error {
			return caError{Type: acme.ProblemTypeDNS, Detail: "NXDOMAIN"}
		}
		c.enable(testCA, shop)
		c.startAll(ca)
		for n := range 20 {
			o := c.ask(2*time.Second, https.Request{ID: strconv.Itoa(n)})
			c.expect(o.Error == "NXDOMAIN" && o.IsRefused && ca.orders.Load() == int64(n+1), "the CA's words")
		}
		c.set(https.CAKey, stagingCA)
		time.Sleep(time.Second)
		c.expect(ca.orders.Load() == 21, "an immediate order at another CA")
	})
}

func TestRequestedRenewalWhilePort80IsClosed(t *testing.T) {
	for closedFor, isRenewed := range map[time.Duration]bool{3 * time.Second: true, time.Hour: false} {
		simulate(t, 3, func(c *cluster, ca *fakeCA) {
			closes := time.Now().Add(time.Minute)
			ca.validate = func(context.Context, https.Name) error {
				if since := time.Since(closes); since < 0 || since > closedFor {
					return nil
				}
				return caError{Type: acme.ProblemTypeConnection, Detail: "Connection refused", isValidation: true}
			}
			c.enable(testCA, shop)
			c.startAll(ca)
			first := c.awaitNew(2*time.Second, nil)
			time.Sleep(time.Until(closes))
			c.expect(c.ask(time.Second, https.Request{ID: "1", Replaces: first.ID()}).Error == "", "no error after one failure")
			time.Sleep(restartTime + 2*time.Second)
			if isRenewed {
				c.expect(c.certificate().ID() != first.ID() && c.order().Error == "", "a new certificate")
			} else {
				c.expect(c.order().IsRefused && strings.Contains(c.order().Cause, "port 80"), "the cause")
			}
			time.Sleep(5 * time.Minute)
			c.expect(ca.orders.Load() == 3, "two attempts to renew")
		})
	}
}

func manyNames(count int, domain string) (names []https.Name) {
	for n := range count {
		names = append(names, https.Name(fmt.Sprintf("n%d.%s", n, domain)))
	}
	return names
}

func TestHangingNamesDelayNoOther(t *testing.T) {
	simulate(t, 1, func(c *cluster, ca *fakeCA) {
		ca.validate = func(ctx context.Context, name https.Name) error {
			if name != shop {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		c.enable(testCA, append(manyNames(9, "example.com"), shop)...)
		c.startAll(ca)
		c.awaitNew(8*time.Second, nil)
	})
}

var limitNames = flag.Int("limit.names", 60, "how many new names TestSharedRateLimits has")

func TestSharedRateLimits(t *testing.T) {
	for words, holdsAll := range map[string]bool{
		"too many new orders (300) from this account in the last 3h0m0s":                   true,
		`too many certificates (50) already issued for "example.org" in the last 168h0m0s`: false,
	} {
		simulate(t, 3, func(c *cluster, ca *fakeCA) {
			burst := *limitNames * 3 / 10
			bucket := rate.NewLimiter(rate.Every(36*time.Second), burst)
			ca.validate = func(_ context.Context, name https.Name) error {
				if name == shop || bucket.Allow() {
					return nil
				}
				return caError{Problem: *testca.Problem("rateLimited", 429, words), retryAt: time.Now().Add(36 * time.Second)}
			}
			names := manyNames(*limitNames, "example.org")
			c.enable(testCA, names...)
			c.startAll(ca)
			c.await(5*time.Minute, "refusal", func() bool { return bucket.Tokens() < 1 })
			time.Sleep(5 * time.Second)
			c.enable(testCA, append(names, shop)...)
			time.Sleep(20 * time.Second)
			c.expect(c.order().Error == words == holdsAll, "a limit only for the names that it applies to")
			c.expect(ca.orders.Load() <= ca.signed.Load()+3*parallelJobs, "no order during the pause")
			time.Sleep(3 * time.Minute)
			c.t.Logf("%d orders for %d certificates", ca.orders.Load(), ca.signed.Load())
			c.expect(len(c.state().Issued) >= burst+5, "a certificate whenever the limit allows one")
		})
	}
}

// useScript stores what rollcall-https does.
func (c *cluster) useScript(root httpstest.Pair) *https.Certificate {
	c.newScriptAccount()
	c.set(https.EmailKey, "ops@example.com")
	c.set(https.CAKey, testCA)
	pair := root.Issue(time.Now(), time.Now().Add(90*day), string(shop))
	c.set(shop.Key(https.IssuedDir), string(pair.CertPEM())+string(pem.EncodeToMemory(must(c.account().Token.Seal(pair.Key)))))
	return c.certificate()
}

func (c *cluster) newScriptAccount() {
	secret := sha256.Sum256(append([]byte("rollcall-https\n"), c.caKey...))
	sealed := must(sitekeys.Token(base64.RawURLEncoding.EncodeToString(secret[:])).Seal(httpstest.NewCA("account").Key))
	c.set(https.AccountKey, string(pem.EncodeToMemory(sealed)))
}

func TestClusterOfTheScript(t *testing.T) {
	simulate(t, 3, func(c *cluster, ca *fakeCA) {
		first := c.useScript(ca.root)
		older := reports.Member{ID: "0123abcd", Name: "old", Config: "/haproxy.cfg", Prefixes: []string{"/web"}}
		c.set(older.Key(dirs.Reports), older.Text())
		c.startAll(ca)
		time.Sleep(time.Minute)
		c.expect(ca.orders.Load() == 0 && c.state().Confirmed[shop], "a confirmation and no order")

		c.newScriptAccount()
		second := c.awaitNew(2*time.Second, first)
		must(c.account().Token.Open(second))
		c.expect(!second.IsForRoute && c.state().Thumbprint == c.account().Token.Thumbprint(), "an added name, and the new thumbprint")

		c.enable(testCA, shop)
		c.ask(2*time.Second, https.Request{ID: "1", Replaces: second.ID()})
		c.expect(c.certificate().Key.Type == https.ScriptKey, "a key for the older load balancer")
		older.Settings = true
		c.set(older.Key(dirs.Reports), older.Text())
		c.ask(2*time.Second, https.Request{ID: "2", Replaces: c.certificate().ID()})
		c.expect(c.certificate().Key.Type == https.SealedKey, "a sealed key")
	})
}

func TestStagingCertificateOfTheScriptIsReplacedOnce(t *testing.T) {
	simulate(t, 3, func(c *cluster, ca *fakeCA) {
		first := c.useScript(ca.staging)
		c.roots = x509.NewCertPool()
		c.startAll(ca)
		c.awaitNew(2*time.Second, first)
		time.Sleep(time.Hour)
		c.expect(ca.orders.Load() == 1, "one order")
	})
}

func TestUploadIsConfirmedUntilItIsRemoved(t *testing.T) {
	simulate(t, 3, func(c *cluster, ca *fakeCA) {
		end := time.Now().Add(time.Minute)
		upload := ca.root.Issue(time.Now(), end, "*.example.com").Stored(https.Origin{Stored: time.Now(), IsUploaded: true})
		c.set(shop.Wildcard().Key(https.UploadedDir), upload.Text())
		c.set(route.Name(shop).Key(), "web")
		serving := https.Served{ID: upload.ID(), Expires: end.Unix()}
		c.report("lb1", serving, shop.Wildcard())
		c.report("lb2", https.Served{})
		c.startAll(ca)
		time.Sleep(time.Second)
		c.expect(len(c.state().Confirmed) == 0, "no confirmation")
		c.report("lb2", serving, shop)
		time.Sleep(100 * time.Millisecond)
		c.expect(c.state().Confirmed[shop], "a confirmation")
		time.Sleep(time.Hour)
		c.expect(c.state().Confirmed[shop], "a redirect after the expiry")
		c.set(shop.Wildcard().Key(https.UploadedDir), https.Removed)
		time.Sleep(time.Second)
		c.expect(!c.state().Confirmed[shop] && len(c.state().Orders) == 0 && c.state().Thumbprint == "", "its end, and nothing else")
	})
}

// ahead is the CA for a node whose clock is wrong, and that has not asked it yet.
type ahead struct{ *fakeCA }

func (ahead) now() time.Time { return time.Now().Add(5 * time.Hour) }

func TestNodesWhoseClocksDisagreeDoNotFloodTheRegistry(t *testing.T) {
	simulate(t, 2, func(c *cluster, ca *fakeCA) {
		end := time.Now().Add(time.Hour)
		upload := ca.root.Issue(time.Now(), end, string(shop)).Stored(https.Origin{Stored: time.Now(), IsUploaded: true})
		c.set(shop.Key(https.UploadedDir), upload.Text())
		c.enable(testCA, shop)
		c.report("lb1", https.Served{ID: upload.ID(), Expires: end.Unix()}, shop)
		c.start(c.nodes[0], ca)
		c.start(c.nodes[1], ahead{ca})
		time.Sleep(time.Minute)
		c.expect(c.passes.Load() < 60 && c.state().Confirmed[shop], "few passes, and a confirmation")
	})
}

func TestKeysOfAGoneNameAreDeleted(t *testing.T) {
	simulate(t, 1, func(c *cluster, ca *fakeCA) {
		c.enable(testCA, shop)
		stop := c.start("a", ca)
		c.ask(2*time.Second, https.Request{ID: "1"})
		c.set(shop.Key(https.ConfirmedDir), https.Yes)
		c.remove(route.Name(shop).Key())
		for _, tc := range []struct{ days, keys int }{{7, 3}, {2, 1}, {90, 1}, {30, 0}} {
			stop()
			time.Sleep(time.Duration(tc.days) * day)
			stop = c.start("a", ca)
			time.Sleep(time.Second)
			s := c.state()
			c.expect(len(s.Issued)+len(s.Orders)+len(s.Requests) == tc.keys, fmt.Sprintf("%+v", tc))
		}
		c.expect(!c.state().Confirmed[shop], "no confirmation")
	})
}

// An idle node makes one pass a minute.
func BenchmarkPassWith1000Names(b *testing.B) {
	c := newCluster(b, "a")
	ca := &fakeCA{root: httpstest.NewCA("real")}
	names := manyNames(1000, "example.com")
	c.enable(testCA, names...)
	for _, name := range names {
		pair := ca.root.Issue(time.Now(), time.Now().Add(90*day), string(name))
		stored := pair.Stored(https.Origin{Stored: time.Now(), CA: testCA})
		stored.Key = must(c.keyring.Seal(pair.Key))
		c.set(name.Key(https.IssuedDir), stored.Text())
		c.set(name.Key(https.OrdersDir), succeeded(https.Order{CA: testCA}, stored.ID(), time.Now()).Text())
		c.set(name.Key(https.ConfirmedDir), https.Yes)
	}
	i := newIssuer(c.options("a"), ca, c.trusted)
	i.pass(b.Context())
	for b.Loop() {
		i.pass(b.Context())
	}
}
