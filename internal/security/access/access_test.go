package access

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"rollcall/internal/model/traffic"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

func listen(tb testing.TB) net.Listener {
	tb.Helper()
	l, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	return l
}

func hashOf(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// site is a node's API with rules, and an issuer whose keys are in a file.
type site struct {
	t       testing.TB
	dir     string
	control *Control
	store   *registry.Store
	api     http.Handler
	log     *strings.Builder
	changes []httpapi.Change
	key     *ecdsa.PrivateKey
}

// newSite replaces KEYS in the rules by the path of the issuer's keys.
func newSite(tb testing.TB, rules string) *site {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	s := &site{t: tb, dir: tb.TempDir(), log: new(strings.Builder), key: key, store: registry.New(registry.Options{})}
	s.publish(jose.JSONWebKey{Key: key.Public(), KeyID: "k1", Algorithm: "ES256"})
	s.write("rules.yaml", rules)
	s.start()
	return s
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) write(name, text string) {
	s.t.Helper()
	if err := os.WriteFile(s.path(name), []byte(strings.ReplaceAll(text, "KEYS", s.path("keys.json"))), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) publish(keys ...jose.JSONWebKey) {
	s.t.Helper()
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: keys})
	if err != nil {
		s.t.Fatal(err)
	}
	s.write("keys.json", string(text))
}

// start makes the control anew, as a node that starts.
func (s *site) start() {
	s.t.Helper()
	var err error
	s.control, err = New(Options{
		Rules: s.path("rules.yaml"), KeysDir: s.path("kept"), Secret: []registry.Key{"/creds"},
		Log: slog.New(slog.NewTextHandler(s.log, nil)),
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.api = httpapi.New(s.store, httpapi.Options{Access: s.control, Audit: func(c httpapi.Change) {
		c.Index = 0 // It is another one in each run.
		s.changes = append(s.changes, c)
	}})
}

// follow runs the control until the test ends.
func (s *site) follow() {
	s.t.Helper()
	ctx, stop := context.WithCancel(s.t.Context())
	var group sync.WaitGroup
	group.Go(func() { s.control.Run(ctx) })
	s.t.Cleanup(func() { stop(); group.Wait() }) // before the directory goes, in which it writes
}

// ask sends METHOD /path?query with a token, and returns the status and the body.
func (s *site) ask(token, request, form string) (code int, body string) {
	s.t.Helper()
	method, target, _ := strings.Cut(request, " ")
	r := httptest.NewRequest(method, target, strings.NewReader(form))
	r.RemoteAddr = "10.0.0.1:999"
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	w := httptest.NewRecorder()
	s.api.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// want checks the status of a request, and that a refusal is etcd's and says why.
func (s *site) want(code int, why, token, request, form string) {
	s.t.Helper()
	got, body := s.ask(token, request, form)
	if got != code || !strings.Contains(body, why) || code == http.StatusUnauthorized && !strings.Contains(body, `"errorCode":110`) {
		s.t.Errorf("%s %s: %d %s, want %d %s", request, form, got, body, code, why)
	}
}

func (s *site) put(key, value string) {
	s.t.Helper()
	if _, err := s.store.Put(registry.Key(key), registry.PutOptions{Value: value, TTL: time.Hour}); err != nil {
		s.t.Fatal(err)
	}
}

var tokenRules = fmt.Sprintf(`
tokens: {fe1: %s, frontends: %s, lb1: %s, prom: %s, ops: %s, nobody: %s}
rules:
  - {role: host, token: fe*, keys: ["/frontends/{instance}", "/jobs/{instance}/*"]}
  - {role: host, token: frontends, keys: ["/{instance}"]}
  - {role: balancer, token: lb*}
  - {role: reader, token: prom}
  - {role: admin, token: ops}
`, hashOf("t-fe1"), hashOf("t-frontends"), hashOf("t-lb1"), hashOf("t-prom"), hashOf("t-ops"), hashOf("t-nobody"))

func TestRoles(t *testing.T) {
	t.Parallel()
	s := newSite(t, tokenRules)
	for _, c := range []struct {
		code                      int
		why, token, request, form string
	}{
		{201, "", "t-fe1", "PUT /v2/keys/frontends/fe1", "value=10.0.0.1&ttl=30"},
		{200, "", "t-fe1", "PUT /v2/keys/frontends/fe1", "refresh=true&prevExist=true&ttl=30"},
		{200, `{"renewed":1,"others":[]}`, "t-fe1", "PUT /v1/heartbeats", "ttl=30&/frontends/fe1=10.0.0.1"},
		{401, "writing /frontends/fe2", "t-fe1", "PUT /v1/heartbeats", "ttl=30&/frontends/fe1=10.0.0.1&/frontends/fe2=1"},
		{401, "authentication required", "", "PUT /v1/heartbeats", "ttl=30&/frontends/fe1=10.0.0.1"},
		{401, `token \"fe1\" has the role host; writing /frontends/fe2 needs a rule`, "t-fe1", "PUT /v2/keys/frontends/fe2", "value=1"},
		{200, "10.0.0.1", "t-fe1", "GET /v2/keys/frontends?recursive=true", ""},
		{201, "", "t-lb1", "PUT /v2/keys/_lbsync/frontends/lb1.0123abcd", "value=report&ttl=30"},
		{201, "", "t-lb1", "PUT /v2/keys" + traffic.Summary{Name: "lb1"}.Key("/_lbsync"), "value=traffic&ttl=30"},
		{401, "", "t-lb1", "PUT /v2/keys/_lbsync/frontends/lb1.b.0123abcd", "value=report&ttl=30"},
		{401, "", "t-lb1", "PUT /v2/keys/_lbsync/frontends/lb2.0123abcd", "value=report&ttl=30"},
		{401, "", "t-lb1", "PUT /v2/keys/frontends/lb1", "value=1"},
		{401, "the role admin", "t-prom", "PUT /v2/keys/frontends/fe1", "value=1"},
		{200, "", "t-prom", "GET /v2/members", ""},
		{401, "the role admin", "t-prom", "DELETE /v2/members/1234", ""},
		{404, "", "t-ops", "DELETE /v2/members/1234", ""},
		{401, "secrets: true", "t-prom", "GET /v1/backup", ""},
		{200, "", "t-ops", "GET /v1/backup", ""},
		{201, "", "t-ops", "PUT /v2/keys/creds/db", "value=hunter2"},
		{200, "hunter2", "t-ops", "GET /v2/keys/creds/db", ""},
		{200, "/creds", "t-prom", "GET /v2/keys/", ""},
		{401, "reading /creds", "t-prom", "GET /v2/keys/creds", ""},
		{401, "reading /creds", "t-fe1", "GET /v2/keys/creds/db", ""},
		{401, "reading /creds", "t-fe1", "GET /v2/keys/creds?recursive=true", ""},
		{401, "reading /creds", "t-fe1", "GET /v2/keys/creds/db?wait=true", ""},
		{401, "reading /creds", "t-fe1", "GET /v2/keys/creds?wait=true&recursive=true&waitIndex=1", ""},
		{401, "has no role", "t-nobody", "GET /v2/keys/", ""},
		{401, "unknown token", "t-fe9", "GET /v2/keys/", ""},
		{401, "authentication required", "", "GET /v2/keys/", ""},
		{401, "authentication required", "", "GET /version", ""},
		{401, "authentication required", "", "POST /anything", ""},
		{200, "", "", "GET /livez", ""},
		{200, "", "t-fe9", "GET /readyz", ""},
		{200, "", "", "GET /health", ""},
		{404, "", "", "GET /metrics", ""},
		{200, "", "", "OPTIONS /v2/keys/", ""},
	} {
		s.want(c.code, c.why, c.token, c.request, c.form)
	}
	if s.control.Stats().Refused != 19 || strings.Count(s.log.String(), "request denied") != 1 || strings.Contains(s.log.String(), "t-fe") {
		t.Errorf("%d refusals, log:\n%s", s.control.Stats().Refused, s.log)
	}
}

// A host that waits for the load balancers raises no alert, although its question is refused. Other attempts do.
func TestRefusedQuestionIsNoFault(t *testing.T) {
	t.Parallel()
	s := newSite(t, routeRules)
	for refused, c := range []struct{ token, key string }{
		{"fe1", "/_drain/services/web/~abc"}, {"wrong", "/_drain/services/web/~abc"}, {"fe1", "/_drain/services/web/fe2"}, {"fe1", "/services/web/~abc"},
	} {
		s.want(401, "", c.token, "PUT /v2/keys"+c.key, "value=1")
		if got := s.control.Stats().Refused; got != uint64(refused) {
			t.Errorf("%v: %d refusals, want %d", c, got, refused)
		}
	}
}

// Nobody but a host and its operators can say that it has passed a check.
func TestWhoAnswersForACheck(t *testing.T) {
	t.Parallel()
	s := newSite(t, tokenRules)
	s.want(201, "", "t-fe1", "PUT /v2/keys/_checks/frontends/fe1", "value={}&ttl=10")
	s.want(401, "", "t-fe1", "PUT /v2/keys/_checks/frontends/fe2", "value={}&ttl=10")
	s.want(401, "", "t-prom", "PUT /v2/keys/_checks/frontends/fe1", "value={}&ttl=10")
	s.want(401, "", "t-lb1", "PUT /v2/keys/_checks/frontends/fe1", "value={}&ttl=10")
	if got := s.control.Stats().Refused; got != 0 {
		t.Errorf("%d refusals count as faults, although any reader may wait", got)
	}
	s.want(401, "", "t-frontends", "DELETE /v2/keys/_checks/frontends?recursive=true", "")
}

// No way of writing a request gets a host at another one's entry, nor at what holds it.
func TestHostChangesOnlyItself(t *testing.T) {
	t.Parallel()
	s := newSite(t, tokenRules)
	s.put("/frontends/fe1", "10.0.0.1")
	s.put("/frontends/fe2", "10.0.0.2")
	s.put("/_hidden/fe2", "10.0.0.2")
	for _, request := range []string{
		"PUT /v2/keys/frontends/fe1/../fe2", "PUT /v2/keys/frontends/fe1/%2e%2e/fe2", "PUT /v2/keys/frontends/fe1%2f..%2ffe2",
		"PUT /v2/keys//frontends//fe2", "PUT //v2//keys/frontends/fe2/", "PUT /v2/keys/frontends/./fe2", "PUT /v2/keys/frontends/%66e2",
		"PUT /v2/keys/frontends/fe1%00", "PUT /v2/keys/frontends/fe1/a", "PUT /v2/keys/frontends/FE1", "PUT /v2/keys/frontends/fe1*",
		"PUT http://other/v2/keys/frontends/fe2", "PUT /v2/members/../keys/frontends/fe2", "PUT /livez/../v2/keys/frontends/fe2",
		"PUT /v2/keys/_hidden/fe2", "PUT /v2/keys/_lbsync/frontends/fe1.0123abcd",
		"PUT /v2/keys/frontends?dir=true&ttl=1", "PUT /v2/keys/frontends?prevExist=true&ttl=1", "PUT /v2/keys/frontends?prevExist=true&refresh=true&ttl=1",
		"PUT /v2/keys/frontends/fe1?dir=true", "PUT /v2/keys/frontends/fe2?prevExist=true&prevValue=10.0.0.2",
		"POST /v2/keys/frontends", "POST /v2/keys/frontends/fe1", "POST /v2/keys/", "POST /v2/keys/frontends/fe1/..",
		"DELETE /v2/keys/frontends/fe2", "DELETE /v2/keys/frontends?recursive=true", "DELETE /v2/keys/?recursive=true",
		"DELETE /v2/keys/frontends?dir=true", "DELETE /v2/keys/frontends/fe1/..?recursive=true", "DELETE /v2/keys/frontends/fe2?prevIndex=1",
		"PATCH /v2/keys/frontends/fe2", "DELETE /v2/members/1", "POST /v1/backup",
	} {
		form := "value=10.9.9.9"
		if strings.Contains(request, "?") {
			form = "" // The parameters are in the query, and a body of a DELETE would not be read.
		}
		if code, body := s.ask("t-fe1", request, form); code < 300 || code == http.StatusNotFound {
			t.Errorf("%s: %d %s", request, code, body)
		}
	}
	// A host with the name of a directory.
	for _, request := range []string{
		"PUT /v2/keys/frontends?prevExist=true&ttl=1", "PUT /v2/keys/frontends?prevExist=true&refresh=true&ttl=1", "PUT /v2/keys/frontends?dir=true&ttl=1",
		"DELETE /v2/keys/frontends?recursive=true", "DELETE /v2/keys/frontends?dir=true", "POST /v2/keys/frontends?value=1",
	} {
		s.want(401, "", "t-frontends", request, "")
	}
	s.want(403, "Not a file", "t-frontends", "DELETE /v2/keys/frontends", "")
	found, err := s.store.Get("/", registry.GetOptions{Recursive: true})
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	var list func(registry.Listing)
	list = func(l registry.Listing) {
		if !l.IsDir() || l.HasLease() {
			all = append(all, fmt.Sprintf("%s=%s", l.Key, l.Value))
		}
		for _, e := range l.Entries {
			list(e)
		}
	}
	list(found.Listing)
	if got := strings.Join(all, " "); got != "/frontends/fe1=10.0.0.1 /frontends/fe2=10.0.0.2" {
		t.Errorf("left: %s", got)
	}
	s.want(201, "", "t-fe1", "POST /v2/keys/jobs/fe1", "value=1")
	s.want(200, "", "t-fe1", "DELETE /v2/keys/frontends/fe1", "")
}

// The log of changes has who, what and from where, and no heartbeats, failures and refusals.
func TestChanges(t *testing.T) {
	t.Parallel()
	s := newSite(t, tokenRules)
	for _, value := range []string{"1", "1", "2"} {
		s.ask("t-fe1", "PUT /v2/keys/frontends/fe1", "ttl=30&value="+value)
	}
	s.ask("t-fe1", "PUT /v2/keys/frontends/fe1", "ttl=30&refresh=true")
	s.ask("t-fe1", "PUT /v2/keys/frontends/fe1", "ttl=40&refresh=true")
	s.ask("t-fe1", "PUT /v2/keys/frontends/fe2", "value=1")
	s.ask("t-ops", "DELETE /v2/keys/frontends/fe1?prevIndex=1", "")
	s.ask("t-ops", "DELETE /v2/keys/frontends?recursive=true", "")
	got := fmt.Sprint(s.changes)
	want := `[{token "fe1" 10.0.0.1 set /frontends/fe1 1 30s 0} {token "fe1" 10.0.0.1 set /frontends/fe1 2 30s 0}` +
		` {token "fe1" 10.0.0.1 set /frontends/fe1 2 40s 0} {token "ops" 10.0.0.1 delete /frontends  0s 0}]`
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// Rules can change while requests run. Faulty ones change nothing, and are logged once.
func TestRulesChange(t *testing.T) {
	s := newSite(t, tokenRules)
	synctest.Test(t, func(t *testing.T) {
		done := make(chan struct{})
		go func() { defer close(done); s.control.Run(t.Context()) }()
		s.want(201, "", "t-fe1", "PUT /v2/keys/frontends/fe1", "value=1")
		for _, faulty := range []string{"", "rules: [", "rules: [{role: host, token: fe1}]", strings.Replace(tokenRules, "role: admin", "role: root", 1)} {
			s.write("rules.yaml", faulty)
			time.Sleep(3 * readInterval)
			synctest.Wait()
			s.want(200, "", "t-fe1", "PUT /v2/keys/frontends/fe1", "value=1")
			if !s.control.Stats().Unusable {
				t.Errorf("%q is usable", faulty)
			}
		}
		if got := strings.Count(s.log.String(), "keeping the previous rules"); got != 4 {
			t.Errorf("%d lines about 4 faults:\n%s", got, s.log)
		}
		s.write("rules.yaml", strings.Replace(tokenRules, "token: fe*", "token: web*", 1))
		time.Sleep(readInterval)
		synctest.Wait()
		s.want(200, "", "t-fe1", "PUT /v2/keys/frontends/fe1", "value=1") // The file may be half written.
		time.Sleep(2 * readInterval)
		synctest.Wait()
		s.want(401, "has no role", "t-fe1", "PUT /v2/keys/frontends/fe1", "value=1")
		if s.control.Stats().Unusable {
			t.Error("the new rules are not used")
		}
	})
}

// The example in the documents is good.
func TestExample(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	if err := Check("../../../docs/examples/access.yaml", slog.New(slog.NewTextHandler(&log, nil)), "/creds"); err != nil || log.Len() > 0 {
		t.Error(err, log.String())
	}
}

// A role for a token that does not exist is logged: it may be a name written in another way.
func TestRuleForNobody(t *testing.T) {
	t.Parallel()
	s := newSite(t, "tokens: {ops: "+hashOf("t")+"}\nrules:\n- {role: admin, token: Ops}\n- {role: reader, token: o*}\n- {role: reader, certificate: Ops}\n")
	if got := s.log.String(); strings.Count(got, "level=WARN") != 1 || !strings.Contains(got, "rule=rules[0] role=admin token=Ops tokens=[ops]") {
		t.Error(got)
	}
}

// An empty own_address would turn a protection off. Other empty keys permit nothing, and the file keeps working.
func TestKeysWithoutValues(t *testing.T) {
	t.Parallel()
	const rule = "tokens:\nissuers:\nrules:\n- role: host\n  certificate: a\n  keys: [/web/a]\n  "
	for _, key := range []string{"own_address:", "own_address: # true", "own_address: ~", "own_address: null", "own_address: ''"} {
		if _, err := parseRules("rules.yaml", []byte(rule+key)); err == nil || !strings.HasPrefix(err.Error(), "rules.yaml:7:") {
			t.Errorf("%s: %v", key, err)
		}
	}
	if got := newSite(t, rule+"token:").log.String(); !strings.Contains(got, "level=WARN") || !strings.Contains(got, ":7:3: token has no value") {
		t.Error(got)
	}
}

func TestFaultyRules(t *testing.T) {
	t.Parallel()
	const issuer = "issuers: {a: {type: oidc, url: 'https://a', audience: x}}\n"
	for text, want := range map[string]string{
		"": "at least one rule is required",
		"rules: [{role: reader, token: a, key: /b}]":                                                             "unknown field",
		"rules: [{role: root, token: a}]":                                                                        "role \"root\"",
		"rules: [{role: host, token: a}]":                                                                        "needs keys",
		"rules: [{role: host, token: a, keys: [a]}]":                                                             "must be like",
		"rules: [{role: host, token: a, keys: [/a/../b]}]":                                                       "must be like",
		"rules: [{role: host, token: a, keys: ['/[']}]":                                                          "must be like",
		"rules: [{role: reader, token: a, keys: [/a]}]":                                                          "keys are only valid for",
		"rules: [{role: reader, token: a, own_address: true}]":                                                   "own_address is only valid for",
		"rules: [{role: admin, enrolled: root}]":                                                                 "invalid enrolled",
		"rules: [{role: admin, enrolled: node, token: a}]":                                                       "one of certificate",
		"rules: [{role: host, enrolled: balancer, keys: ['/{service}/a']}]":                                      "only for enrolled: host",
		"rules: [{role: reader}]":                                                                                "one of certificate",
		"rules: [{role: reader, token: a, certificate: b}]":                                                      "one of certificate",
		"rules: [{role: reader, token: '*{instance}'}]":                                                          "not together with *",
		"rules: [{role: reader, issuer: b, claims: {a: b}}]":                                                     "not defined in issuers",
		issuer + "rules: [{role: reader, issuer: a}]":                                                            "needs claims",
		"rules: [{role: reader, token: a, claims: {a: b}}]":                                                      "claims are only valid in",
		"tokens: {a: secret-in-clear}\nrules: [{role: reader, token: a}]":                                        "tokens.a: must be the SHA-256",
		"tokens: {a: " + hashOf("x") + ", b: " + hashOf("x") + "}\nrules: [{role: reader, token: a}]":            "same token",
		"issuers: {a: {type: oidc, url: 'https://a'}}\nrules: [{role: reader, token: a}]":                        "audience is required",
		"issuers: {a: {type: oidc, url: 'http://a', audience: x}}\nrules: [{role: reader, token: a}]":            "must be https",
		"issuers: {token: {type: oidc, url: 'https://a', audience: x}}\nrules: [{role: reader, token: a}]":       "reserved name",
		"issuers: {a: {type: azure, url: 'https://a', audience: x}}\nrules: [{role: reader, token: a}]":          "must be aws",
		"issuers: {a: {type: gcp, audience: x}, b: {type: gcp, audience: y}}\nrules: [{role: reader, token: a}]": "same url",
		"issuers: {a: {type: gcp, audience: x, keys: keys.json}}\nrules: [{role: reader, token: a}]":             "path of a file",
		"rules: [{role: reader, token: a}]\n---\nrules: [{role: admin, token: b}]":                               "more than one",
		"rules: [{role: reader, token: secret-in-clear":                                                          "rules.yaml:1:",
	} {
		_, err := parseRules("rules.yaml", []byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret-in-clear") {
			t.Errorf("%s\n%v, want %s", text, err, want)
		}
	}
}
