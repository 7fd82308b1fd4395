package access

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/base/yamlfile"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/quota"
	"rollcall/registry"
)

// The roles. Each may read.
const (
	roleReader   = "reader"   // writes nothing
	roleHost     = "host"     // writes its own entry
	roleBalancer = "balancer" // writes its own reports
	roleAdmin    = "admin"    // may do everything
)

// instanceVariable stands for the caller's name in the keys of a rule. In the pattern for a name it is the part that becomes the name.
const instanceVariable = "{instance}"

// reportKeys are where lbsync writes its reports by default: its name, a dot and 8 hexadecimal digits.
var reportKeys = []string{dirs.Reports + "/*/" + instanceVariable + ".????????"}

// rulesFile is the content of the rules file.
type rulesFile struct {
	// Tokens are the SHA-256 of tokens in hexadecimal digits, by the name of who has the token.
	Tokens map[string]string `yaml:"tokens"`
	// Issuers are those whose JWTs are accepted, by a name for the rules.
	Issuers map[string]issuerConfig `yaml:"issuers"`
	// Rules say who may do what. What no rule allows is refused.
	Rules []rule `yaml:"rules"`

	fingerprint string
	unset       []yamlfile.Unset
	store       func() *registry.Store // see [Options]
	quota       func() *quota.Book
}

// rule gives a role to the callers that it matches: by certificate, token or issuer.
type rule struct {
	Role string `yaml:"role"`
	// Certificate and Token are patterns for names, such as lb*.example or {instance}.example.
	Certificate string `yaml:"certificate"`
	Token       string `yaml:"token"`
	// Issuer is the name of an issuer, and Claims is what its token must say.
	Issuer string         `yaml:"issuer"`
	Claims map[string]any `yaml:"claims"`
	// Enrolled is the role of the token that a machine has joined with, or of an API token.
	Enrolled pki.Role `yaml:"enrolled"`
	// Service limits a rule for joined hosts to those of one service.
	Service *string `yaml:"service"`
	// Keys are patterns for the keys that a host or a balancer may write.
	Keys []string `yaml:"keys"`
	// OwnAddress demands that the value of an entry is an address of the caller's.
	OwnAddress bool `yaml:"own_address"`
	// Routes lets a host create missing routes to the services that Keys are in.
	Routes bool `yaml:"routes"`
	// Secrets allows to read what is below --secret-prefix, and to write it where Keys match.
	Secrets bool `yaml:"secrets"`
	// ReadSecrets are keys and directories below --secret-prefix that callers may read.
	ReadSecrets []string `yaml:"read_secrets"`
	// HTTPSKeys gives a load balancer that has not joined the private keys of the certificates for visitors.
	HTTPSKeys bool `yaml:"https_keys"`
}

// parseRules reads a rules file; name stands for it in errors. Unknown keys are errors.
func parseRules(name string, text []byte) (*rulesFile, error) {
	doc, err := yamlfile.Parse(name, text)
	if err != nil {
		return nil, err
	}
	var f rulesFile
	if f.unset, err = doc.Decode(&f); err != nil {
		return nil, err
	}
	for _, u := range f.unset {
		if u.Key == "own_address" || u.Key == "service" { // Its default would turn a protection off.
			return nil, u.Warning
		}
	}
	if err := f.validate(); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	f.fingerprint = fingerprintOf(doc)
	return &f, nil
}

func (f *rulesFile) validate() error {
	var faults []error
	owners := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(f.Tokens)) {
		hash := strings.ToLower(f.Tokens[name])
		f.Tokens[name] = hash
		if b, err := hex.DecodeString(hash); err != nil || len(b) != len(digest{}) {
			faults = append(faults, fmt.Errorf("tokens.%s: must be the SHA-256 of the token, 64 hexadecimal digits", name))
		} else if other, taken := owners[hash]; taken {
			faults = append(faults, fmt.Errorf("tokens.%s: %s has the same token", name, other))
		}
		owners[hash] = name
	}
	urls := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(f.Issuers)) {
		c := f.Issuers[name]
		if name == kindCertificate || name == kindToken {
			faults = append(faults, fmt.Errorf("issuers.%s: reserved name; choose another", name))
		}
		if err := c.complete(); err != nil {
			faults = append(faults, fmt.Errorf("issuers.%s: %w", name, err))
		} else if other, taken := urls[c.URL]; taken {
			faults = append(faults, fmt.Errorf("issuers.%s: %s has the same url", name, other))
		}
		f.Issuers[name], urls[c.URL] = c, name
	}
	if len(f.Rules) == 0 {
		faults = append(faults, errors.New("rules: at least one rule is required, or every request would be denied"))
	}
	for i := range f.Rules {
		r := &f.Rules[i]
		if err := cmp.Or(r.complete(f.Issuers), r.checkService(), r.checkReadSecrets(), r.checkHTTPSKeys()); err != nil {
			faults = append(faults, fmt.Errorf("rules[%d]: %w", i, err))
		}
	}
	return errors.Join(faults...)
}

// complete checks a rule and gives it the defaults of its role.
func (r *rule) complete(issuers map[string]issuerConfig) error {
	who := 0
	for _, text := range []string{r.Certificate, r.Token, r.Issuer, string(r.Enrolled)} {
		if text != "" {
			who++
		}
	}
	_, known := issuers[r.Issuer]
	switch {
	case who != 1:
		return errors.New("needs exactly one of certificate, token, issuer and enrolled")
	case r.Issuer != "" && !known:
		return fmt.Errorf("issuer %q is not defined in issuers", r.Issuer)
	case r.Issuer != "" && len(r.Claims) == 0:
		return errors.New("an issuer needs claims: without them, anyone with a token from that issuer gets the role")
	case r.Issuer == "" && len(r.Claims) > 0:
		return errors.New("claims are only valid in a rule with an issuer")
	}
	for _, pattern := range []string{r.Certificate, r.Token} {
		if !isNamePattern(pattern) {
			return fmt.Errorf("%q: %s may appear only once, and not together with *", pattern, instanceVariable)
		}
	}
	if r.Enrolled != "" {
		return cmp.Or(r.checkEnrolled(), r.completeRole())
	}
	return r.completeRole()
}

func (r *rule) completeRole() error {
	writes := r.Role == roleHost || r.Role == roleBalancer
	if r.Role == roleBalancer && r.Keys == nil {
		r.Keys = reportKeys
	}
	switch {
	case !writes && r.Role != roleReader && r.Role != roleAdmin:
		return fmt.Errorf("role %q: must be %s, %s, %s or %s", r.Role, roleHost, roleBalancer, roleReader, roleAdmin)
	case writes && len(r.Keys) == 0:
		return fmt.Errorf("a %s needs keys, such as /frontends/%s", r.Role, instanceVariable)
	case !writes && r.Keys != nil:
		return fmt.Errorf("keys are only valid for the roles %s and %s", roleHost, roleBalancer)
	case r.Role != roleHost && r.OwnAddress:
		return fmt.Errorf("own_address is only valid for the role %s", roleHost)
	case r.Role != roleHost && r.Routes:
		return fmt.Errorf("routes is only valid for the role %s", roleHost)
	}
	for _, key := range r.Keys {
		if _, err := path.Match(key, ""); err != nil || !strings.HasPrefix(key, "/") || path.Clean(key) != key || strings.Contains(key, `\`) {
			return fmt.Errorf("key %q: must be like /frontends/%s; * matches one path segment", key, instanceVariable)
		}
	}
	return nil
}

// isNamePattern tells whether [matchName] understands a pattern.
func isNamePattern(pattern string) bool {
	_, rest, variable := strings.Cut(pattern, instanceVariable)
	_, err := path.Match(pattern, "")
	return err == nil && (!variable || !strings.ContainsAny(pattern, `*?[\`) && !strings.Contains(rest, instanceVariable))
}

// matchName matches the name of a certificate or a token. It returns the instance: what stands at the place of the variable, else the
// whole name.
func matchName(pattern, name string) (instance string, ok bool) {
	before, after, variable := strings.Cut(pattern, instanceVariable)
	if !variable {
		ok, err := path.Match(pattern, name)
		return name, ok && err == nil
	}
	rest, hasBefore := strings.CutPrefix(name, before)
	instance, hasAfter := strings.CutSuffix(rest, after)
	return instance, hasBefore && hasAfter
}

// hasToken tells whether a token has a name that a pattern matches.
func (f *rulesFile) hasToken(pattern string) bool {
	for name := range f.Tokens {
		if _, ok := matchName(pattern, name); ok {
			return true
		}
	}
	return false
}

// hasClaims tells whether claims hold all that a rule wants. Objects may hold more, and an empty one matches nothing; a text is a pattern in which * stands for any
// characters but a slash, and of a list one element is enough.
func hasClaims(want, got any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		ok = ok && len(want) > 0
		for name, value := range want {
			ok = ok && hasClaims(value, object[name])
		}
		return ok
	case nil:
		return false
	}
	switch got := got.(type) {
	case nil, map[string]any:
		return false
	case []any:
		return slices.ContainsFunc(got, func(element any) bool { return hasClaims(want, element) })
	}
	matches, err := path.Match(fmt.Sprint(want), textOf(got))
	return matches && err == nil
}

// textOf returns a JSON value as it is written. A large number is not rounded.
func textOf(v any) string {
	if n, ok := v.(float64); ok {
		return strconv.FormatFloat(n, 'f', -1, 64)
	}
	return fmt.Sprint(v)
}
