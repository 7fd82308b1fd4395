package access

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"rollcall/internal/base/smallfile"
)

const (
	// keysInterval is how often an issuer's keys are fetched. Issuers show a new key for longer before they use it.
	keysInterval = 10 * time.Minute
	// keysGap is the least time between two fetches. A token with an unknown key asks for one.
	keysGap = 10 * time.Second
	// keysWait is how long a request waits for a fetch that is under way.
	keysWait = 5 * time.Second
	// keysLife is how long keys are good after the last fetch that worked.
	keysLife = 7 * 24 * time.Hour
	// maxKeys is the size in bytes of the largest answer of an issuer.
	maxKeys = 1 << 20
	// leeway is how long a token counts after its end, since clocks differ.
	leeway = 30 * time.Second
	// maxAhead is how far an issuer's clock may be ahead. It is more, since that would refuse every new token.
	maxAhead = 5 * time.Minute
)

// algorithms are those that a token may be signed with. All need a private key, so that the keys that everybody can read sign nothing.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.ES256, jose.ES384, jose.ES512, jose.PS256, jose.PS384, jose.PS512, jose.EdDSA,
}

// issuerConfig describes an issuer of JWTs.
type issuerConfig struct {
	// Type gives the defaults of the other settings: aws, gcp, kubernetes or oidc.
	Type string `yaml:"type"`
	// URL is the "iss" of the tokens. Default for kubernetes: the "iss" of the token in TokenFile.
	URL string `yaml:"url"`
	// Audience is what the "aud" of the tokens must hold.
	Audience string `yaml:"audience"`
	// Keys is a URL or a file with the public keys. Default: the issuer's discovery document names them.
	Keys string `yaml:"keys"`
	// CA is a PEM file with the authorities of the issuer's certificate. Default: the system's.
	CA string `yaml:"ca"`
	// TokenFile has a token for an issuer that shows its keys only to callers that it knows, as Kubernetes does.
	TokenFile string `yaml:"token_file"`
	// Instance and Address are where a token has the caller's name and its address: names of nested claims.
	Instance []string `yaml:"instance"`
	Address  []string `yaml:"address"`
}

// awsClaims is the claim that holds those about the instance.
const awsClaims = "https://sts.amazonaws.com/"

// complete checks the settings and gives them the defaults of the type.
func (c *issuerConfig) complete() error {
	var instance, address []string
	switch c.Type {
	case "aws":
		instance, address = []string{awsClaims, "ec2_source_instance_arn"}, []string{awsClaims, "ec2_instance_source_private_ipv4"}
	case "gcp":
		instance = []string{"google", "compute_engine", "instance_name"}
		c.URL = cmp.Or(c.URL, "https://accounts.google.com")
	case "kubernetes":
		instance = []string{"kubernetes.io", "pod", "name"}
		if err := c.adoptIssuer(); err != nil {
			return fmt.Errorf("token_file: %w", err)
		}
	case "oidc":
		instance = []string{"sub"}
	default:
		return fmt.Errorf("type %q: must be aws, gcp, kubernetes or oidc", c.Type)
	}
	if c.Instance == nil {
		c.Instance = instance
	}
	if c.Address == nil {
		c.Address = address
	}
	if c.Audience == "" {
		return errors.New("audience is required: without it, a token issued for any other service would be accepted")
	}
	return c.checkLocations()
}

// checkLocations validates where the keys come from.
func (c *issuerConfig) checkLocations() error {
	isOnlyName := c.Type == "kubernetes" && c.URL != "" && c.Keys != "" // Some distributions have an issuer such as "rke".
	if err := checkURL(c.URL); err != nil && !isOnlyName {
		return fmt.Errorf("url: %w", err)
	}
	if c.Keys != "" && !filepath.IsAbs(c.Keys) {
		if err := checkURL(c.Keys); err != nil {
			return fmt.Errorf("keys: must be the path of a file, or a URL: %w", err)
		}
	}
	return nil
}

// adoptIssuer takes a missing URL from the node's own service account token. Each managed Kubernetes cluster has another one.
func (c *issuerConfig) adoptIssuer() error {
	if c.URL != "" || c.TokenFile == "" {
		return nil
	}
	text, err := smallfile.Read(c.TokenFile)
	if err != nil {
		return err
	}
	token, err := jwt.ParseSigned(strings.TrimSpace(string(text)), algorithms)
	if err != nil {
		return errors.New("the token is not a JWT, so url is required")
	}
	var claims jwt.Claims
	err = token.UnsafeClaimsWithoutVerification(&claims)
	c.URL = claims.Issuer
	return err
}

// checkURL refuses a URL from which anybody on the way could send keys of his own.
func checkURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil {
		return fmt.Errorf("invalid URL %q: expected a URL such as https://issuer.example", text)
	}
	ip, err := netip.ParseAddr(u.Hostname())
	if local := err == nil && ip.IsLoopback(); u.Scheme != "https" && (u.Scheme != "http" || !local) {
		return fmt.Errorf("%q: must be https", text)
	}
	return nil
}

// issuer verifies the tokens of an issuer. It is safe for concurrent use.
type issuer struct {
	name string
	conf issuerConfig
	file string // where the last keys are kept; empty for nowhere
	log  *slog.Logger
	ask  chan struct{}          // has run fetch the keys soon
	keys atomic.Pointer[keySet] // nil before the first ones

	mu     sync.Mutex    // guards all below
	tried  time.Time     // when the last fetch ended
	warned time.Time     // when the log last told that none works
	tries  chan struct{} // closed when the next fetch ends
}

// verify returns who a token stands for, and until when.
func (i *issuer) verify(ctx context.Context, token *jwt.JSONWebToken) (*credential, error) {
	header := token.Headers[0]
	keys, err := i.keysFor(ctx, header.KeyID)
	if err != nil {
		return nil, err
	}
	var standard jwt.Claims
	var all json.RawMessage
	found := &credential{issuer: i}
	err = errors.New("the token's signing algorithm does not match the issuer's key")
	for _, key := range keys {
		if key.Algorithm != "" && key.Algorithm != header.Algorithm {
			continue
		}
		if err = token.Claims(key.Key, &standard, &all); err == nil {
			found.key = thumbprint(key)
			break
		}
	}
	if err != nil {
		return nil, fmt.Errorf("invalid token signature: %w", err)
	}
	if err := i.validate(standard); err != nil {
		return nil, err
	}
	found.until = standard.Expiry.Time().Add(leeway)
	found.identity, err = i.identity(all)
	return found, err
}

// validate checks for whom and for when a token is made.
func (i *issuer) validate(c jwt.Claims) error {
	clock := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	now := time.Now()
	switch {
	case c.Expiry == nil:
		return errors.New("the token has no expiration time (exp)")
	case now.After(c.Expiry.Time().Add(leeway)):
		return fmt.Errorf("the token expired at %s by the issuer's clock; this node's time is %s", clock(c.Expiry.Time()), clock(now))
	}
	for _, begin := range []*jwt.NumericDate{c.NotBefore, c.IssuedAt} {
		if begin.Time().After(now.Add(maxAhead)) {
			return fmt.Errorf("the token is not valid until %s by the issuer's clock; this node's time is %s", clock(begin.Time()), clock(now))
		}
	}
	if err := c.ValidateWithLeeway(jwt.Expected{Issuer: i.conf.URL, AnyAudience: jwt.Audience{i.conf.Audience}}, maxAhead); err != nil {
		return fmt.Errorf("invalid token: %w", err)
	}
	return nil
}

// identity reads the caller's name and address from claims. Without them the caller has none.
func (i *issuer) identity(text []byte) (*identity, error) {
	var claims map[string]any
	if err := json.Unmarshal(text, &claims); err != nil {
		return nil, fmt.Errorf("invalid token claims: %w", err)
	}
	id := &identity{kind: i.name, name: claim(claims, i.conf.Instance), claims: text}
	if i.conf.Type == "aws" { // arn:aws:ec2:REGION:ACCOUNT:instance/ID
		if _, name, ok := strings.Cut(id.name, ":instance/"); ok {
			id.name = name
		}
	}
	if len(i.conf.Address) > 0 {
		addr, _ := netip.ParseAddr(claim(claims, i.conf.Address)) // The zero address is nobody's.
		id.addresses = []netip.Addr{addr.Unmap()}
	}
	return id, nil
}

// claim returns a text within nested claims, empty if it is not there.
func claim(claims map[string]any, path []string) string {
	var at any = claims
	for _, name := range path {
		object, _ := at.(map[string]any)
		at = object[name]
	}
	text, _ := at.(string)
	return text
}
