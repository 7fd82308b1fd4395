package access

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/oauth2-proxy/mockoidc"
)

type claims = map[string]any

// sign makes a JWT that is good for an hour. A claim that is nil is left out.
func sign(tb testing.TB, key *ecdsa.PrivateKey, id string, changes claims) string {
	tb.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: id}}, nil)
	if err != nil {
		tb.Fatal(err)
	}
	all := claims{"iss": "https://issuer.example", "aud": "rollcall", "sub": "fe1", "exp": time.Now().Add(time.Hour).Unix(), "group": "web"}
	maps.Copy(all, changes)
	maps.DeleteFunc(all, func(_ string, v any) bool { return v == nil })
	text, err := jwt.Signed(signer).Claims(all).Serialize()
	if err != nil {
		tb.Fatal(err)
	}
	return text
}

const issuerRules = `
issuers: {own: {type: oidc, url: "https://issuer.example", audience: rollcall, keys: KEYS}}
rules: [{role: host, issuer: own, claims: {group: web}, keys: ["/frontends/{instance}"]}]
`

func (s *site) token(changes claims) string {
	s.t.Helper()
	return sign(s.t, s.key, "k1", changes)
}

// run runs the control within a bubble until the test ends.
func (s *site) run(t *testing.T) (stop func()) {
	t.Helper()
	s.start() // within the bubble, for its time
	ctx, stop := context.WithCancel(t.Context())
	go s.control.Run(ctx)
	synctest.Wait()
	return stop
}

func TestTokensOfAnIssuer(t *testing.T) {
	s := newSite(t, issuerRules)
	synctest.Test(t, func(t *testing.T) {
		s.run(t)
		other, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		public, err := x509.MarshalPKIXPublicKey(s.key.Public())
		if err != nil {
			t.Fatal(err)
		}
		at := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
		good := s.token(nil)
		parts := strings.Split(good, ".")
		const request, form = "PUT /v2/keys/frontends/fe1", "value=1"
		s.want(201, "", good, request, form)
		for what, c := range map[string]struct{ token, why string }{
			"another instance":   {s.token(claims{"sub": "fe2"}), `own \"fe2\" has the role host; writing /frontends/fe1 needs`},
			"no instance":        {s.token(claims{"sub": nil}), "writing /frontends/fe1 needs"},
			"a path as instance": {s.token(claims{"sub": "../frontends/fe1"}), "writing /frontends/fe1 needs"},
			"a pattern":          {s.token(claims{"sub": "fe?"}), "writing /frontends/fe1 needs"},
			"another group":      {s.token(claims{"group": "db"}), "has no role"},
			"expired":            {s.token(claims{"exp": at(-time.Minute)}), "expired"},
			"not yet valid":      {s.token(claims{"nbf": at(6 * time.Minute)}), "not valid until 2000-01-01T00:06:00Z by the issuer's clock; this node's time is 2000-01-01T00:00:00Z"},
			"of the future":      {s.token(claims{"iat": at(6 * time.Minute)}), "not valid until"},
			"without an end":     {s.token(claims{"exp": nil}), "has no expiration time"},
			"another audience":   {s.token(claims{"aud": []string{"vault", "rollcall2"}}), "invalid audience"},
			"another issuer":     {s.token(claims{"iss": "https://evil.example"}), "not in the rules file"},
			"another key":        {sign(t, other, "k1", nil), "signature"},
			"an unknown key":     {sign(t, other, "k2", nil), "unknown signing key"},
			"no key id":          {sign(t, other, "", nil), "signature"},
			"no signature":       {unsigned(t, "none", good) + ".", "a verifiable signature"},
			"a cut signature":    {parts[0] + "." + parts[1] + ".", "signature"},
			"other claims":       {parts[0] + "." + strings.Split(s.token(claims{"sub": "fe9"}), ".")[1] + "." + parts[2], "signature"},
			"the public key as a secret": {
				withMAC(t, unsigned(t, "HS256", good), pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})), "a verifiable signature",
			},
		} {
			code, body := s.ask(c.token, request, form)
			if code != 401 || !strings.Contains(body, c.why) || strings.Contains(body, strings.Split(c.token, ".")[1]) {
				t.Errorf("%s: %d %s, want %s", what, code, body, c.why)
			}
		}
		s.want(200, "", good, request, form)
		s.want(200, "", s.token(claims{"nbf": at(4 * time.Minute), "iat": at(4 * time.Minute)}), request, form)
		s.write("rules.yaml", strings.Replace(issuerRules, "group: web", "group: db", 1))
		time.Sleep(3 * readInterval)
		synctest.Wait()
		s.want(401, "has no role", good, request, form) // although it is remembered
		time.Sleep(time.Hour + leeway)
		s.want(401, "credential has expired", good, request, form)
	})
}

// unsigned returns header and claims of a token with another algorithm.
func unsigned(t *testing.T, alg, token string) string {
	t.Helper()
	header, err := json.Marshal(claims{"alg": alg, "kid": "k1", "typ": "JWT"})
	if err != nil {
		t.Fatal(err)
	}
	return base64.RawURLEncoding.EncodeToString(header) + "." + strings.Split(token, ".")[1]
}

func withMAC(t *testing.T, text string, secret []byte) string {
	t.Helper()
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(text))
	return text + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// An issuer that cannot be reached locks nobody out, also after a restart of the node. After a week its keys are too old.
func TestIssuerDown(t *testing.T) {
	s := newSite(t, issuerRules)
	synctest.Test(t, func(t *testing.T) {
		stop, lasting := s.run(t), s.token(claims{"exp": time.Now().AddDate(1, 0, 0).Unix()})
		s.want(404, "", lasting, "GET /v2/keys/x", "")
		s.want(404, "", s.token(nil), "GET /v2/keys/x", "")
		if err := os.Remove(s.path("keys.json")); err != nil {
			t.Fatal(err)
		}
		end := s.control.Stats().KeysEnd["own"]
		if time.Until(end) != keysLife {
			t.Errorf("the keys are good until %v", end)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		s.want(404, "", s.token(nil), "GET /v2/keys/x", "")
		if got := strings.Count(s.log.String(), "keeping the previous ones"); got != 1 || s.control.Stats().KeysEnd["own"].After(end.Add(keysInterval)) {
			t.Errorf("%d warnings within an hour:\n%s", got, s.log)
		}
		stop()
		time.Sleep(keysLife)
		s.want(401, "unknown signing key", lasting, "GET /v2/keys/x", "")
		s.want(401, "unknown signing key", s.token(nil), "GET /v2/keys/x", "")
	})
	s.publish(jose.JSONWebKey{Key: s.key.Public(), KeyID: "k1"})
	s.start()
	s.control.current.Load().issuers["https://issuer.example"].fetch(t.Context())
	if err := os.Remove(s.path("keys.json")); err != nil {
		t.Fatal(err)
	}
	s.start()
	s.want(404, "", s.token(nil), "GET /v2/keys/x", "")
}

// A token with a new key has the keys fetched, once in a while: nobody can make the node ask all the time, or wait.
func TestNewKeyOfAnIssuer(t *testing.T) {
	s := newSite(t, issuerRules)
	synctest.Test(t, func(t *testing.T) {
		s.run(t)
		s.publish(jose.JSONWebKey{Key: s.key.Public(), KeyID: "k2"})
		renewed := sign(t, s.key, "k2", nil)
		s.want(401, "unknown signing key", renewed, "GET /v2/keys/x", "")
		time.Sleep(keysGap + 1)
		began := time.Now()
		s.want(404, "", renewed, "GET /v2/keys/x", "")
		for range 100 {
			s.want(401, "unknown signing key", sign(t, s.key, "k3", nil), "GET /v2/keys/x", "")
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("requests waited for %v", took)
		}
	})
}

// A token that was good once ends with its key. Keys of unknown kinds do no harm (RFC 7517, section 5), nor do settings that lead to no keys.
func TestChangingKeys(t *testing.T) {
	s := newSite(t, issuerRules)
	synctest.Test(t, func(t *testing.T) {
		s.run(t)
		other, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		public, err := json.Marshal(jose.JSONWebKey{Key: other.Public(), KeyID: "k1"})
		if err != nil {
			t.Fatal(err)
		}
		forYears := claims{"exp": time.Now().AddDate(9, 0, 0).Unix()}
		withdrawn, good := s.token(forYears), sign(t, other, "k1", forYears)
		s.want(404, "", withdrawn, "GET /v2/keys/x", "")
		s.write("keys.json", `{"keys":[{"kty":"AKP","alg":"ML-DSA-44","pub":"AA"},{"kty":"OKP","crv":"X25519","x":"AA"},`+
			`{"kty":"EC","crv":"secp256k1","x":"AA","y":"AA"},`+string(public)+`]}`)
		time.Sleep(keysInterval + time.Second)
		s.want(401, "signature", withdrawn, "GET /v2/keys/x", "")
		s.want(404, "", good, "GET /v2/keys/x", "")
		s.write("rules.yaml", strings.Replace(issuerRules, "KEYS", "/nowhere", 1))
		time.Sleep(3 * readInterval)
		s.want(404, "", good, "GET /v2/keys/x", "")
		s.start()
		s.want(404, "", good, "GET /v2/keys/x", "")
	})
}

// The claims are those of the clouds' documents.
func TestClouds(t *testing.T) {
	s := newSite(t, `
issuers:
  aws: {type: aws, url: "https://abc.tokens.sts.global.api.aws", audience: rollcall, keys: KEYS}
  gcp: {type: gcp, audience: rollcall, keys: KEYS}
  k8s: {type: kubernetes, url: "https://kubernetes.default.svc", audience: rollcall, keys: KEYS}
rules:
  - {role: host, issuer: aws, claims: {sub: "arn:aws:iam::123456789012:role/web*"}, keys: ["/frontends/{instance}"], own_address: true}
  - {role: host, issuer: gcp, claims: {google: {compute_engine: {project_id: shop, project_number: 123456789012}}}, keys: ["/frontends/{instance}"], own_address: true}
  - {role: balancer, issuer: k8s, claims: {kubernetes.io: {namespace: lb, serviceaccount: {name: haproxy}}}}
`)
	synctest.Test(t, func(t *testing.T) {
		s.run(t)
		if got := strings.Count(s.log.String(), "names no service account"); got == 0 || !strings.Contains(s.log.String(), "rules[1]") {
			t.Errorf("no warning of the rule for all of a project:\n%s", s.log)
		}
		aws := func(role, instance, address string) string {
			return s.token(claims{"iss": "https://abc.tokens.sts.global.api.aws", "sub": "arn:aws:iam::123456789012:role/" + role, awsClaims: claims{
				"aws_account": "123456789012", "source_region": "us-east-1", "request_tags": claims{"ec2_source_instance_arn": "i-2"},
				"ec2_source_instance_arn": "arn:aws:ec2:us-east-1:123456789012:instance/" + instance, "ec2_instance_source_private_ipv4": address,
			}})
		}
		gcp := func(project, name string) string {
			return s.token(claims{"iss": "https://accounts.google.com", "sub": "1", "google": claims{"compute_engine": claims{
				"project_id": project, "project_number": 123456789012, "zone": "europe-west1-b", "instance_id": "42", "instance_name": name,
			}}})
		}
		pod := func(namespace string) string {
			return s.token(claims{"iss": "https://kubernetes.default.svc", "aud": []string{"rollcall"}, "kubernetes.io": claims{
				"namespace": namespace, "pod": claims{"name": "lb-0", "uid": "1"}, "serviceaccount": claims{"name": "haproxy", "uid": "2"},
			}})
		}
		for _, c := range []struct {
			code             int
			why, token, form string
			key              string
		}{
			{201, "", aws("web", "i-1", "10.0.0.5"), "value=10.0.0.5:80", "frontends/i-1"},
			{200, "", aws("web", "i-1", "10.0.0.5"), `value={"addr":"10.0.0.5","port":81}`, "frontends/i-1"},
			{200, "", aws("web", "i-1", "10.0.0.5"), "refresh=true&ttl=9", "frontends/i-1"},
			{401, "other than its own address", aws("web", "i-1", "10.0.0.5"), "value=10.0.0.1:80", "frontends/i-1"},
			{401, "other than its own address", aws("web", "i-1", "10.0.0.5"), "value=host.example:80", "frontends/i-1"},
			{401, "other than its own address", aws("web", "i-1", ""), "value=10.0.0.1:80", "frontends/i-1"},
			{401, "writing", aws("web", "i-1", "10.0.0.5"), "value=10.0.0.5:80", "frontends/i-2"},
			{401, "no role", aws("db", "i-1", "10.0.0.5"), "value=10.0.0.5:80", "frontends/i-1"},
			{201, "", gcp("shop", "web-1"), "value=10.0.0.1:80", "frontends/web-1"}, // from 10.0.0.1
			{401, "other than its own address", gcp("shop", "web-1"), "value=10.0.0.2:80", "frontends/web-1"},
			{401, "no role", gcp("evil", "web-1"), "value=10.0.0.1:80", "frontends/web-1"},
			{201, "", pod("lb"), "value=x&ttl=15", "_lbsync/frontends/lb-0.0123abcd"},
			{401, "no role", pod("web"), "value=x", "_lbsync/frontends/lb-0.0123abcd"},
		} {
			s.want(c.code, c.why, c.token, "PUT /v2/keys/"+c.key, c.form)
		}
	})
}

func TestHasClaims(t *testing.T) {
	t.Parallel()
	got := claims{"a": claims{"b": "x/y", "n": 12345678901.0, "l": []any{"p", "q"}, "t": true}, "o": claims{"p": "q"}, "none": nil}
	for _, c := range []struct {
		want claims
		ok   bool
	}{
		{claims{"a": claims{"b": "x/*"}}, true},
		{claims{"a": claims{"b": "*"}}, false},
		{claims{"a": claims{"n": 12345678901, "l": "q", "t": true}}, true},
		{claims{"a": claims{"l": "r"}}, false},
		{claims{"a": claims{}}, false},
		{claims{"o": "*"}, false},
		{claims{"none": "*"}, false},
		{claims{"none": nil}, false},
		{claims{"missing": "*"}, false},
	} {
		if hasClaims(c.want, got) != c.ok {
			t.Errorf("%v: %v", c.want, !c.ok)
		}
	}
}

// The keys come from where an issuer's discovery document says.
func TestDiscoveryOfKeys(t *testing.T) {
	t.Parallel()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	m, err := mockoidc.NewServer(key)
	if err != nil {
		t.Fatal(err)
	}
	m.Keypair.Kid = "1" // Without one, the server and this test would both set it.
	listener := listen(t)
	if err := m.Start(listener, nil); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := m.Shutdown(); err != nil {
			t.Error(err)
		}
	}()
	s := newSite(t, `
issuers: {own: {type: oidc, url: "`+m.Issuer()+`", audience: "`+m.ClientID+`", instance: [preferred_username]}}
rules: [{role: host, issuer: own, claims: {groups: web}, keys: ["/frontends/{instance}"]}]
`)
	s.follow()
	user := mockoidc.DefaultUser()
	user.PreferredUsername, user.Groups = "fe1", []string{"all", "web"}
	session, err := m.SessionStore.NewSession("openid profile groups", "", user, "", "")
	if err != nil {
		t.Fatal(err)
	}
	token, err := session.IDToken(m.Config(), m.Keypair, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	s.want(201, "", token, "PUT /v2/keys/frontends/fe1", "value=1")
	s.want(401, "writing", token, "PUT /v2/keys/frontends/fe2", "value=1")
}
