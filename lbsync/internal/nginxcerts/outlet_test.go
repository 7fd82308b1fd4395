package nginxcerts_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/nginx"
)

const (
	redirect     = "return 301 https://$host$request_uri;\n"
	redirectOnly = "server {\nlisten ADDR:80;\n" + redirect + "}\n"
	ownSite      = "server_name own.example.org;\n" + ownPair + proxy + "}\n"
	ownHeader    = "proxy_set_header X-Own +own;\n"
)

func TestOneEditServesAllNames(t *testing.T) {
	t.Parallel()
	const shopURL, ownURL = "https://" + shop, "https://own.example.org"
	for name, c := range map[string]struct{ servers, url, want string }{
		"catch-all":       {catchAll, shopURL, "HTTP/2.0 200"},
		"small hashes":    {"map_hash_bucket_size 32; server_names_hash_bucket_size 32;\n" + catchAll, "https://SHOP.example.com", "200"},
		"http header":     {ownHeader + catchAll, shopURL, "host:https+own"},
		"location header": {"server {\nlisten ADDR:80;\nlocation / {\n" + ownHeader + "proxy_pass BACKEND; }\n}\n", shopURL, "host:https+own"},
		"own site":        {"server {\nlisten ADDR:443 ssl;\n" + ownSite + catchAll, ownURL, "200"},
		"own default":     {"server {\nlisten ADDR:443 ssl default_server;\n" + ownSite + catchAll, ownURL, "200"},
		"inherited pair":  {ownPair + catchAll, shopURL, "200"},
		"return 301":      {redirectOnly + "server {\nlisten ADDR:443 ssl;\n" + ownPair + proxy + "}\n", "http://other.test", "301"},
		"not the default": {
			"server {\nlisten ADDR:443 ssl;\n" + ownSite + "server {\nlisten ADDR:80;\nlisten ADDR:443 ssl;\n" + proxy + "}\n", ownURL, "200",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.start(c.servers)
			r.paste()
			long := https.Name(strings.Repeat(strings.Repeat("a", 58)+".", 4) + "com")
			for _, name := range []https.Name{shop, long} {
				r.issue(name)
				r.apply()
				r.wantSite(name)
			}
			r.want(c.url, c.want)
		})
	}
}

func startSite(t *testing.T, names ...https.Name) *rig {
	t.Helper()
	r := newRig(t)
	r.issue(names...)
	r.start(catchAll)
	if out := r.sync(); out.ReloadReason != "" || out.IsConfigured || out.Advice == "" || out.Loaded[names[0]] {
		t.Fatalf("a configuration without the files: %+v", out)
	}
	r.paste()
	r.apply()
	return r
}

func TestOtherNames(t *testing.T) {
	t.Parallel()
	r := startSite(t, shop, "*.example.com")
	r.wantSite(shop)
	if leaf := r.want("https://"+shop, "200"); leaf.DNSNames[0] != shop {
		t.Error("the wildcard hides the exact name")
	}
	r.want("https://"+blog, "200")
	r.want("http://"+blog, "308")
	r.want("http://"+blog+challenge, "200 host:http")
	r.want("http://a."+blog, "200 host:http")
	r.want("https://a."+blog, "remote error")

	r.goal.Redirects[blog] = false
	r.apply()
	r.want("http://"+blog, "200 host:http")

	r.remove(shop)
	r.remove("*.example.com")
	r.apply()
	r.want("https://"+shop, "remote error")
	r.want("http://"+shop, "200 host:http")
}

func TestReloads(t *testing.T) {
	t.Parallel()
	r := startSite(t, shop, blog)
	r.restartLbsync()
	if out := r.sync(); out.ReloadReason != "" || !out.Loaded[shop] {
		t.Fatalf("after a restart: %+v", out)
	}
	r.issue(shop)
	r.sync()
	r.restartLbsync()
	if out := r.sync(); out.ReloadReason == "" || out.Loaded[shop] || !out.Loaded[blog] {
		t.Fatalf("after a restart before the reload: %+v", out)
	}
	verify := r.beginReload()
	r.issue(blog) // This reload may have missed it.
	r.sync()
	r.must(verify(t.Context()))
	r.apply()
	r.wantSite(shop)
	r.wantSite(blog)
}

func TestStoppedNginxStartsWithTheFiles(t *testing.T) {
	t.Parallel()
	r := startSite(t, shop)
	r.daemon.Kill(t)
	r.issue(blog)
	if out := r.sync(); out.ReloadReason != "" || out.Process != "" {
		t.Errorf("outcome: %+v", out)
	}
	lbtest.Start(t, r.command()...)
	lbtest.Eventually(t, time.Minute, "nginx runs", func() bool { return r.sync().Process != "" })
	r.want("https://"+blog, "200")
}

func TestOperatorsCertificateNeedsNoEdit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.issue("own.example.org")
	r.write(redirectOnly + "server {\nlisten ADDR:443 ssl;\n" + ownPair + proxy + "}\n")
	if out := r.sync(); out.Advice != "" || len(out.Lines) > 0 || out.ReloadReason != "" || len(out.Listeners) != 1 {
		t.Errorf("outcome: %+v", out)
	}
}

func TestPreviousCopyStaysWhileNginxNeedsIt(t *testing.T) {
	t.Parallel()
	r := startSite(t, shop)
	copiesAfter := func(wait time.Duration) int {
		r.restartLbsync()
		synctest.Test(t, func(*testing.T) {
			r.sync()
			time.Sleep(wait)
			r.sync()
		})
		found, _ := filepath.Glob(r.root + "/https/*/copies/*")
		return len(found)
	}
	r.issue(shop)
	copiesAfter(time.Hour)
	r.want("https://"+shop, "200")
	r.apply()
	if got := []int{copiesAfter(time.Minute), copiesAfter(time.Hour)}; !slices.Equal(got, []int{2, 1}) {
		t.Errorf("copies a minute and an hour after the reload: %v", got)
	}
	r.wantSite(shop)
}

func TestOnlyRootReadsKeys(t *testing.T) {
	t.Parallel()
	r := startSite(t, shop)
	public := r.dump()
	var password string
	r.must(filepath.Walk(string(r.goal.Dir), func(path string, info fs.FileInfo, err error) error {
		text, _ := os.ReadFile(path)
		if info.Name() == "password" {
			password = string(text)
		}
		if info.Mode()&0o044 != 0 {
			public += string(text)
		}
		return err
	}))
	if strings.Contains(public, "BEGIN PRIVATE KEY") || strings.Contains(public, password) || strings.Contains(r.dump(), "PRIVATE") {
		t.Error("a key or the password is public")
	}
}

func TestInvalidValuesLeaveNginxValid(t *testing.T) {
	t.Parallel()
	r := startSite(t, shop)
	r.goal.Thumbprint = "a b;"
	r.goal.Redirects["a b{"] = true
	if r.apply().Answers[shop] {
		t.Error("it claims to answer with an invalid thumbprint")
	}
	r.want("https://"+shop, "200")
}

func TestClosedDirectory(t *testing.T) {
	t.Parallel()
	r := startSite(t, shop)
	r.must(os.Chmod(r.root, 0o700))
	if out := r.apply(); out.Loaded[shop] || !strings.Contains(out.Advice, "chmod o+x "+r.root) {
		t.Errorf("outcome: %+v", out)
	}
	r.want("http://"+shop, "200 host:http")
}

// An application that insists on HTTPS would redirect a CDN's visitors forever.
func TestHostsGetSchemeOfCDN(t *testing.T) {
	t.Parallel()
	r := startSite(t, shop, blog)
	r.goal.Redirects[shop] = false
	r.apply()
	r.claimedScheme = "https"
	r.want("http://"+shop, "200 host:https")
	r.want("http://"+blog, " https://"+blog)
	r.claimedScheme = "http"
	r.want("https://"+shop, "200 host:https")
}

func TestLinkedAndLateIncludes(t *testing.T) {
	t.Parallel()
	r := startSite(t, shop)
	dirs, _ := filepath.Glob(r.root + "/https/nginx*")
	r.must(os.Symlink(dirs[0], r.root+"/link"))
	r.write("include link/http.conf;\nserver {\nlisten ADDR:80;\n" + redirect + "include link/plain.conf;\n}\n" +
		"server {\nlisten ADDR:443 ssl;\ninclude link/server.conf;\n" + ownPair + proxy + "}\n")
	if out := r.apply(); out.Answers[shop] || out.Loaded[shop] {
		t.Errorf("outcome: %+v", out)
	}
	r.paste()
	r.apply()
	r.wantSite(shop)
}

func TestConfigurationOfTheScript(t *testing.T) {
	t.Parallel()
	const site = `listen ADDR:443 ssl; server_name shop.example.com;
ssl_certificate ROOT/https/certs/shop.example.com.pem; ssl_certificate_key ROOT/https/certs/shop.example.com.pem;
proxy_set_header X-Forwarded-Proto $scheme;
location ~ ^/[.]well-known/acme-challenge/([A-Za-z0-9_-]+)$ { default_type text/plain; return 200 $1.thumb; }
` + proxy + "}\n"
	for scheme, servers := range map[string]string{"http": "server {\nlisten ADDR:80;\n" + site, "https": redirectOnly + "server {\n" + site} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.issue(shop)
			r.start(servers)
			r.apply()
			r.issue(shop)
			if out := r.apply(); !out.Loaded[shop] || !out.Answers[shop] || out.Advice != "" {
				t.Errorf("outcome: %+v", out)
			}
			if out := r.sync(); out.Redirects[shop] != (scheme == "https") || out.Redirects[shop] != (len(out.Lines) == 0) {
				t.Errorf("it must either redirect or print the lines for that: %+v", out)
			}
			r.want(scheme+"://"+shop+challenge, "200 to-Ken_1.thumb")
			if !r.want("https://"+shop, "200 host:https").Equal(r.goal.Files[0].Chain[0]) {
				t.Error("the renewal is not served")
			}
			r.issue(blog)
			r.goal.Thumbprint = "another"
			if out := r.sync(); out.Thumbprint != "thumb" || out.ReloadReason != "" || out.Loaded[blog] {
				t.Errorf("with another account and an unused file: %+v", out)
			}
			userOf := r.target.Certificates.ReadUsers(r.goal.Dir)
			if userOf(r.goal.Dir.File(shop)) != r.main || userOf(r.goal.Dir.File(blog)) != "" {
				t.Error("ReadUsers is wrong")
			}
			r.goal.Thumbprint = "thumb"
			r.paste()
			r.apply()
			r.want("https://"+blog, "200 host:https")
			r.want("https://"+shop, "200 host:https")
		})
	}
}

// No nginx opens these addresses.
func TestListenLines(t *testing.T) {
	t.Parallel()
	for listens, want := range map[string]string{
		"":                                       "[{127.0.0.1:443 false}]",
		"listen 80; listen [::]:80;":             "[{127.0.0.1:443 false} {[::1]:443 false}]",
		"listen [::1] proxy_protocol;":           "[{[::1]:443 true}]",
		"listen 127.0.0.2; listen 8080;":         "[{127.0.0.2:443 false}]",
		"listen *:80; listen 8443 ssl;":          "[{127.0.0.1:8443 false}]",
		"listen 443 quic; listen 443 ssl http2;": "[{127.0.0.1:443 false}]",
	} {
		r := newRig(t)
		r.write("server {\n" + listens + "\n" + proxy + "}\n")
		r.paste()
		if got := fmt.Sprint(r.sync().Listeners); got != want {
			t.Errorf("%s: got %s, want %s", listens, got, want)
		}
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	r.must(err)
	good := r.newFile(blog)
	der, err := x509.CreateCertificate(rand.Reader, good.Chain[0], ca.Cert, key.Public(), ca.Key)
	r.must(err)
	withRSA := r.store(blog, httpstest.Pair{Cert: &x509.Certificate{Raw: der}, Key: key})
	wrong := httpstest.Pair{Cert: good.Chain[0], Key: ca.Key}
	drafts := []certs.File{r.newFile("a.pem"), r.store("a", wrong), withRSA, r.newFile(shop), r.store("z", wrong)}
	refused, err := r.target.Certificates.Check(t.Context(), drafts)
	if err != nil || len(refused) != 2 || !strings.Contains(refused["a"], "mismatch") || refused["z"] == "" {
		t.Fatalf("refused %v: %v", refused, err)
	}
	r.goal.Files = []certs.File{withRSA}
	r.start(catchAll)
	r.paste()
	r.apply()
	r.want("https://"+blog, "200")
}

func TestStreamHasNoOutlet(t *testing.T) {
	t.Parallel()
	services := map[string]config.Service{"db": {Balancing: config.Balancing{Mode: config.ModeTCP}}}
	target, err := nginx.NewTarget(nginx.Settings{Config: "db.conf", Services: []string{"db"}}, nginx.Options{Services: services})
	if err != nil || target.Certificates != nil {
		t.Errorf("outlet %v: %v", target.Certificates, err)
	}
}

// With -v, it prints how long each step takes.
func TestManyCertificates(t *testing.T) {
	r := startSite(t, shop)
	for _, count := range []int{100, 1000} {
		for i := len(r.goal.Files); i < count; i++ {
			r.issue(https.Name(fmt.Sprintf("site-%d.example.com", i)))
		}
		measure := func(what string, step func() certs.Outcome) {
			start := time.Now()
			step()
			t.Logf("%d certificates, %s: %v", count, what, time.Since(start).Round(time.Millisecond))
		}
		measure("installation", r.apply)
		measure("no change", r.sync)
		r.issue(shop)
		measure("one renewal", r.apply)
		r.wantSite(shop)
		r.wantSite("site-99.example.com")
	}
}

// The printed include would take an inherited certificate from the names that have it.
func TestInheritedCertificateIsUploadedFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	own := ca.Issue(time.Now(), time.Now().Add(time.Hour), "*.example.org")
	r.must(os.WriteFile(r.root+"/wild.pem", append(own.CertPEM(), own.KeyPEM()...), 0o600))
	r.issue(shop)
	const inherited = "ssl_certificate ROOT/wild.pem;\nssl_certificate_key ROOT/wild.pem;\n"
	r.start(inherited + "server {\nlisten ADDR:80;\nlisten ADDR:443 ssl;\n" + proxy + "}\n")
	if lines := strings.Join(r.sync().Lines, "\n"); !strings.Contains(lines, "First upload this certificate") {
		t.Errorf("got:\n%s", lines)
	}
}
