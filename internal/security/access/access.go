// Package access decides who may change what in a registry. A rules file gives callers one of four roles; a caller is known by its
// client certificate, a token, or a JWT of an issuer that the file names.
package access

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"rollcall/internal/base/reread"
	"rollcall/internal/base/sleep"
	"rollcall/internal/base/yamlfile"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/quota"
	"rollcall/internal/security/tlsfiles"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// The kinds of callers beside those of issuers.
const (
	kindCertificate = "certificate"
	kindToken       = "token"
)

const (
	// readInterval is how often the rules file is read, as those for TLS.
	readInterval = 2 * time.Second
	// refusalPause is the least time between two log lines about refused requests.
	refusalPause = time.Minute
	// maxPlainToken is the length of the longest token of the rules file. No JWT is as short.
	maxPlainToken = 200
	// maxToken is the length of the longest token. Those of issuers have some 1 to 2 kB.
	maxToken = 16 << 10
)

// Options configure a [Control].
type Options struct {
	// Rules is the path of the rules file.
	Rules string
	// KeysDir is the directory that keeps the issuers' public keys over a restart. Default: they are in memory only.
	KeysDir string
	// Secret are the directories that only callers with "secrets: true" or "read_secrets" may read.
	Secret []registry.Key
	// Store returns the store whose routes and entries decide what a host or a deployer may do. It is required with [Control.Trust].
	Store func() *registry.Store
	// Quota returns the accounts of the callers. Default: they may store any amount.
	Quota func() *quota.Book
	// RecheckCertificate returns why the client certificate of a request in progress is no longer valid. It may be nil.
	RecheckCertificate func(*http.Request) error
	// Log gets warnings. It gets no token.
	Log *slog.Logger
}

// Control implements [httpapi.Access] with the rules of a file. A nil one has none, and can only run.
type Control struct {
	opts     Options
	current  atomic.Pointer[ruleset]
	verified credentials
	refused  atomic.Uint64
	told     atomic.Int64 // Unix time in nanoseconds of the last log line about a refusal
	file     reread.Files[string]

	enrollment Enrollment // nil without the cluster's CA
}

// ruleset is what the file held at one time. It never changes.
type ruleset struct {
	file    *rulesFile
	tokens  map[digest]*caller
	issuers map[string]*issuer // by URL
}

// digest is the SHA-256 of a token.
type digest [sha256.Size]byte

// Check says what is wrong with a rules file. The log gets what is only suspicious on a node with these secret prefixes.
func Check(path string, log *slog.Logger, secret ...registry.Key) error {
	_, err := New(Options{Rules: path, Secret: secret, Log: log})
	return err
}

// New reads the rules for the first time, and fails if they cannot be used.
func New(o Options) (*Control, error) {
	c := &Control{opts: o, verified: credentials{seed: maphash.MakeSeed(), known: map[uint64]*credential{}}}
	c.file = reread.Files[string]{Read: c.read, Use: c.replace, Wary: true, Log: func(err error) {
		o.Log.Error("failed to reload the rules file; keeping the previous rules", "error", err)
	}}
	text, err := c.file.Read()
	if err != nil {
		return nil, err
	}
	rules, err := c.parse(text, nil)
	if err != nil {
		return nil, err
	}
	c.use(rules)
	c.file.Begin(text)
	return c, nil
}

func (c *Control) read() (string, error) {
	text, err := yamlfile.Read(c.opts.Rules)
	return string(text), err
}

// use puts rules in force. It warns of those that give a role to nobody, or to more than were probably meant.
func (c *Control) use(rules *ruleset) {
	c.current.Store(rules)
	yamlfile.Warn(c.opts.Log, rules.file.unset)
	for i, r := range rules.file.Rules {
		c.warnOfPublicSecrets(r)
		if r.Token != "" && !rules.file.hasToken(r.Token) {
			c.opts.Log.Warn("rule matches no caller: unknown token name", "access", c.opts.Rules, "rule", fmt.Sprintf("rules[%d]", i),
				"role", r.Role, "token", r.Token, "tokens", slices.Sorted(maps.Keys(rules.file.Tokens)))
		}
		if rules.file.Issuers[r.Issuer].Type == "gcp" && r.Claims["email"] == nil && r.Claims["sub"] == nil {
			c.opts.Log.Warn("rule names no service account, so any machine in the project can get its role; add the claim email",
				"access", c.opts.Rules, "rule", fmt.Sprintf("rules[%d]", i), "role", r.Role)
		}
	}
}

// parse makes a ruleset. It keeps the issuers of the former one that have not changed, with their keys.
func (c *Control) parse(text string, former map[string]*issuer) (*ruleset, error) {
	file, err := parseRules(c.opts.Rules, []byte(text))
	if err != nil {
		return nil, err
	}
	file.store = c.opts.Store
	file.quota = c.opts.Quota
	rules := &ruleset{file: file, tokens: map[digest]*caller{}, issuers: map[string]*issuer{}}
	for name, hash := range file.Tokens {
		var d digest
		if _, err := hex.Decode(d[:], []byte(hash)); err != nil {
			return nil, err
		}
		rules.tokens[d] = callerOf(&identity{kind: kindToken, name: name}, file, c.opts.Secret)
	}
	for name, conf := range file.Issuers {
		if old := former[conf.URL]; old != nil && old.name == name && reflect.DeepEqual(old.conf, conf) {
			rules.issuers[conf.URL] = old
			continue
		}
		rules.issuers[conf.URL] = newIssuer(name, conf, c.opts.KeysDir, c.opts.Log)
		if old := former[conf.URL]; old != nil { // Its keys stay until the new settings lead to some.
			rules.issuers[conf.URL].keys.Store(old.keys.Load())
		}
	}
	return rules, nil
}

// Run reads the file regularly and fetches the issuers' keys, until ctx ends.
func (c *Control) Run(ctx context.Context) {
	if c == nil {
		return
	}
	var group sync.WaitGroup
	defer group.Wait()
	running := map[*issuer]context.CancelFunc{}
	for ; ; c.file.Reread(false) {
		issuers := slices.Collect(maps.Values(c.current.Load().issuers))
		for i, stop := range running {
			if !slices.Contains(issuers, i) {
				stop()
				delete(running, i)
			}
		}
		for _, i := range issuers {
			if running[i] == nil {
				own, stop := context.WithCancel(ctx)
				running[i] = stop
				group.Go(func() { i.run(own) })
			}
		}
		if !sleep.For(ctx, readInterval) {
			return
		}
	}
}

// replace uses what the file holds now.
func (c *Control) replace(text string) error {
	rules, err := c.parse(text, c.current.Load().issuers)
	if err != nil {
		return err
	}
	c.use(rules)
	c.opts.Log.Info("rules file reloaded", "access", c.opts.Rules, "rules", len(rules.file.Rules))
	return nil
}

// Identify implements [httpapi.Access]. A credential in the header wins over a certificate.
func (c *Control) Identify(r *http.Request) (httpapi.Caller, error) {
	caller, err := c.identify(r)
	if err != nil {
		return nil, err // The interface must be nil, too.
	}
	return caller, nil
}

// Reidentify is Identify for a request in progress, whose certificate was verified only when it arrived.
func (c *Control) Reidentify(r *http.Request) (httpapi.Caller, error) {
	if len(r.Header["Authorization"]) == 0 && c.opts.RecheckCertificate != nil {
		if err := c.opts.RecheckCertificate(r); err != nil {
			return nil, err
		}
	}
	return c.Identify(r)
}

func (c *Control) identify(r *http.Request) (*caller, error) {
	rules := c.current.Load()
	header := r.Header["Authorization"]
	if len(header) == 0 {
		cert, err := tlsfiles.ClientCertificate(r)
		if cert == nil {
			return nil, errors.Join(errNoCredentials, err)
		}
		return c.identifyCertificate(r, cert, rules)
	}
	token, err := tokenOf(header)
	if err != nil {
		return nil, err
	}
	if len(token) <= maxPlainToken {
		if caller := rules.tokens[sha256.Sum256([]byte(token))]; caller != nil {
			return caller, nil
		}
	}
	if c.enrollment != nil {
		if id, err := c.enrollment.APIToken(token); !errors.Is(err, enroll.ErrForeignToken) {
			holder := enrolledIdentity(id)
			holder.enrollment = c.enrollment
			return callerOf(holder, rules.file, c.opts.Secret), err
		}
	}
	return c.remember(token, rules, func() (*credential, error) { return rules.verify(r.Context(), token) })
}

var (
	errNoCredentials = errors.New("authentication required: send a token (Authorization: Bearer, or as the Basic password) or a client certificate")
	errHeader        = errors.New("invalid Authorization header: send exactly one, either Bearer with a token or Basic with a token as the password")
	errUnknownToken  = errors.New("unknown token: it is not in the rules file and is not a JWT. If it is the password of a reverse proxy, " +
		"make the proxy replace the Authorization header")
)

// tokenOf returns the token in the values of a header Authorization.
func tokenOf(header []string) (string, error) {
	if len(header) != 1 || len(header[0]) > maxToken {
		return "", errHeader
	}
	scheme, token, _ := strings.Cut(header[0], " ")
	token = strings.TrimSpace(token)
	switch {
	case strings.EqualFold(scheme, "Basic"):
		pair, err := base64.StdEncoding.DecodeString(token)
		if err != nil {
			return "", errHeader
		}
		_, token, _ = strings.Cut(string(pair), ":")
	case !strings.EqualFold(scheme, "Bearer"):
		return "", errHeader
	}
	if token == "" {
		return "", errHeader
	}
	return token, nil
}

// verify checks a JWT.
func (s *ruleset) verify(ctx context.Context, text string) (*credential, error) {
	if len(s.issuers) == 0 || strings.Count(text, ".") != 2 {
		return nil, errUnknownToken
	}
	token, err := jwt.ParseSigned(text, algorithms)
	if err != nil {
		return nil, errors.New("the token is not a JWT with a verifiable signature")
	}
	var claims jwt.Claims
	if err := token.UnsafeClaimsWithoutVerification(&claims); err != nil {
		return nil, errors.New("failed to parse the token's claims")
	}
	issuer := s.issuers[claims.Issuer]
	if issuer == nil {
		return nil, fmt.Errorf("the token's issuer %.200q is not in the rules file", claims.Issuer)
	}
	return issuer.verify(ctx, token)
}

// Stats are the figures of a [Control].
type Stats struct {
	Refused  uint64 // requests
	Unusable bool   // the rules file, when it was read last
	// KeysEnd is until when the present keys of the issuers are good if no newer ones can be fetched; the zero time without keys.
	KeysEnd map[string]time.Time
}

// Stats returns the current figures.
func (c *Control) Stats() Stats {
	s := Stats{Refused: c.refused.Load(), Unusable: c.file.Unusable(), KeysEnd: map[string]time.Time{}}
	for _, i := range c.current.Load().issuers {
		s.KeysEnd[i.name] = i.keysEnd()
	}
	return s
}

// Refused implements [httpapi.Access]. It counts the request, and logs one now and then.
func (c *Control) Refused(r *http.Request, err error) {
	if errors.As(err, new(expectedError)) {
		return
	}
	total := c.refused.Add(1)
	now, last := time.Now().UnixNano(), c.told.Load()
	if now-last >= int64(refusalPause) && c.told.CompareAndSwap(last, now) {
		c.opts.Log.Warn("request denied", "method", r.Method, "path", r.URL.Path, "from", r.RemoteAddr, "cause", err, "refused_total", total)
	}
}
