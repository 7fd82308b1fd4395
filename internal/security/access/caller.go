package access

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/route"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/quota"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// identity is who a caller has proved to be.
type identity struct {
	kind      string       // "certificate", "token", or the name of an issuer
	name      string       // of the certificate, of the token, or of the instance in a JWT
	others    []string     // more names in the certificate
	claims    []byte       // of a JWT, in JSON: as long as the token, and a third of what a map takes
	addresses []netip.Addr // that the credential names; none: the one that the request comes from

	enrolled   *pki.Identity // nil unless the cluster has issued the credential
	enrollment Enrollment    // nil if enrolled is
}

func (id *identity) String() string { return fmt.Sprintf("%s %q", id.kind, id.name) }

// caller is an identity with what the rules give it.
type caller struct {
	*identity
	rules    *rulesFile
	hidden   []registry.Key // what a caller without the right to secrets can neither read nor write
	granted  []registry.Key // the parts of hidden that it can read
	roles    []string
	patterns []writeRule
	accounts []quota.Account

	routeServices []string // patterns for the services that it may create routes to
	getsHTTPSKeys bool
}

// writeRule is a key pattern of a rule with the caller's name in it.
type writeRule struct {
	pattern    string
	ownAddress bool
}

// callerOf gives an identity all that the rules give it.
func callerOf(id *identity, rules *rulesFile, secret []registry.Key) *caller {
	c := &caller{identity: id, rules: rules, hidden: secret, accounts: id.accounts()}
	var claims map[string]any
	if json.Unmarshal(id.claims, &claims) != nil {
		claims = nil // Only a JWT has claims, and they were read before.
	}
	deciding := rules.rulesFor(id)
	for i := range deciding {
		r := &deciding[i]
		instance, ok := r.matches(id, claims)
		if !ok {
			continue
		}
		c.roles = append(c.roles, r.Role)
		c.granted = append(c.granted, id.secretsOf(r)...)
		c.getsHTTPSKeys = c.getsHTTPSKeys || r.HTTPSKeys
		if r.Secrets || r.Role == roleAdmin {
			c.hidden = nil
		}
		if !isInstance(instance) {
			continue // It can read, but no key is its own.
		}
		for _, key := range id.keysIn(r) {
			for _, pattern := range id.keysOf(key, instance) {
				c.patterns = append(c.patterns, writeRule{pattern, r.OwnAddress})
				if r.Routes && !strings.HasPrefix(pattern, "/_") { // Hidden directories hold no entries.
					c.routeServices = append(c.routeServices, servicePattern(pattern))
				}
			}
		}
	}
	return c
}

// matches tells whether a rule is for an identity, and by which name it is known in the rule's keys.
func (r *rule) matches(id *identity, claims map[string]any) (instance string, ok bool) {
	if r.Service != nil && (id.enrolled == nil || !slices.Contains(id.enrolled.Services, *r.Service)) {
		return "", false
	}
	if id.enrolled != nil {
		return id.name, r.Enrolled == id.enrolled.Role
	}
	switch id.kind {
	case kindCertificate:
		if r.Certificate == "" {
			return "", false
		}
		for _, name := range append([]string{id.name}, id.others...) {
			if instance, ok := matchName(r.Certificate, name); ok {
				return instance, true
			}
		}
		return "", false
	case kindToken:
		if r.Token == "" {
			return "", false
		}
		return matchName(r.Token, id.name)
	default:
		return id.name, id.kind == r.Issuer && hasClaims(r.Claims, claims)
	}
}

// maxInstance is the length of the longest name that can be part of a key.
const maxInstance = 253

// isInstance tells whether a name can stand in a key: it is one visible segment without anything that patterns understand.
func isInstance(name string) bool {
	return name != "" && len(name) <= maxInstance && !strings.ContainsAny(name[:1], "._-:@") && !strings.ContainsFunc(name, func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && !strings.ContainsRune("._-:@", r)
	})
}

func (c *caller) isAdmin() bool { return slices.Contains(c.roles, roleAdmin) }

// refusal is an error that says which rule is missing.
func (c *caller) refusal(what, rule string) error {
	if c.isDeployer() {
		return deployer{c}.deny("%s is not allowed", what)
	}
	roles := "no role"
	if len(c.roles) > 0 {
		roles = "the role " + strings.Join(c.Roles(), ", ")
	}
	return fmt.Errorf("%s has %s; %s needs %s", c, roles, what, rule)
}

// MayRead implements [httpapi.Caller].
func (c *caller) MayRead(key registry.Key, recursive bool) error {
	if len(c.roles) == 0 {
		return c.refusal("reading", "a rule for this caller")
	}
	if isWithin(key, c.granted) {
		return nil
	}
	if isWithin(key, c.hidden) {
		return c.refusal("reading "+string(key), "a rule that has it in read_secrets, or with secrets: true")
	}
	return c.checkSecrets("reading", key, recursive)
}

// checkSecrets refuses an action that reaches a secret which is hidden from the caller.
func (c *caller) checkSecrets(action string, key registry.Key, recursive bool) error {
	for _, secret := range c.hidden {
		if key == secret || key.IsBelow(secret) || recursive && secret.IsBelow(key) {
			return c.refusal(action+" "+string(secret), "a rule with secrets: true")
		}
	}
	return nil
}

// MayWrite implements [httpapi.Caller].
func (c *caller) MayWrite(w httpapi.Write) error {
	if c.isAdmin() {
		return nil
	}
	if err := c.checkRules(w); err != nil {
		return err
	}
	return c.checkBounds(w)
}

// checkRules returns an error unless the caller's roles allow a write.
func (c *caller) checkRules(w httpapi.Write) error {
	if w.Key == enroll.Dir || w.Key.IsBelow(enroll.Dir) { // A rule with wide patterns must not let its callers make tokens.
		return c.refusal("writing "+string(w.Key), "the role "+roleAdmin)
	}
	if c.isDeployer() {
		return deployer{c}.mayWrite(w)
	}
	if err := c.checkHooks(w); err != nil {
		return err
	}
	return c.checkPatterns(w)
}

// checkPatterns returns an error unless the keys in the caller's rules allow a write.
func (c *caller) checkPatterns(w httpapi.Write) error {
	var why error
	for _, p := range c.patterns {
		if !p.matches(w.Key) {
			continue
		}
		if w.OfDirectory {
			why = c.refusal("writing a directory", "the role "+roleAdmin)
			continue
		}
		if !p.ownAddress || w.KeepsValue || c.owns(w) {
			return c.checkSecrets("writing", w.Key, true) // A key above a secret may be its directory by the time of the write.
		}
		why = c.addressRefusal()
	}
	if why != nil {
		return why
	}
	if w.Key.IsBelow(route.HostsDir) {
		return c.mayClaim(w)
	}
	isAboutCheck := w.Key.IsBelow(dirs.Checks) && !w.OfDirectory
	if isAboutCheck && c.controls(strings.TrimPrefix(string(w.Key), dirs.Checks)) {
		return c.checkSecrets("writing", w.Key, true)
	}
	why = c.refusal("writing "+string(w.Key), "a rule whose keys match it, or the role "+roleAdmin)
	if c.enrolled != nil && w.Key.IsBelow(dirs.Drains) {
		why = fmt.Errorf(`%w; for deploys, use a token from "registry token create --role deployer --service SERVICE"`, why)
	}
	_, _, isQuestion := drain.ParseQuestion(string(w.Key))
	if (isAboutCheck || isQuestion && w.Key.IsBelow(dirs.Drains)) && len(c.roles) > 0 {
		return expectedError{why}
	}
	return why
}

// addressRefusal is the error for a value that own_address forbids.
func (c *caller) addressRefusal() error {
	err := c.refusal("writing a value other than its own address", "a rule without own_address")
	if c.enrolled == nil || len(c.addresses) == 0 {
		return err
	}
	return fmt.Errorf(`%w; it has joined with %v, so if its address has changed, repeat "registry join" with a valid token`, err, c.addresses)
}

// controls reports whether a rule lets the caller write an entry or drain it. Then it may also ask and answer for the entry's health check.
func (c *caller) controls(entry string) bool {
	return slices.ContainsFunc(c.patterns, func(p writeRule) bool {
		return p.matches(registry.Key(entry)) || p.matches(registry.Key(drain.Key(entry)))
	})
}

func (p writeRule) matches(key registry.Key) bool {
	ok, err := path.Match(p.pattern, string(key))
	return ok && err == nil && p.reaches(key)
}

// An expectedError is a refusal that shows no fault: whoever may read may also wait, and a wait continues without its question.
type expectedError struct{ error }

// owns tells whether the value of a write is an address of the caller's.
func (c *caller) owns(w httpapi.Write) bool {
	server, err := hoststate.Parse(w.Value)
	if err != nil || server.Host != "" {
		return false
	}
	addr := server.Addr.Addr()
	if len(c.addresses) > 0 {
		return slices.Contains(c.addresses, addr)
	}
	return addr == w.From || w.From.IsLoopback() && ownaddr.IsLocal(addr) || // A caller on loopback is this machine.
		c.enrollment != nil && c.enrolled.Role.IsMachine() && c.enrollment.HasSource(*c.enrolled, addr)
}

// MayAdminister implements [httpapi.Caller].
func (c *caller) MayAdminister() error {
	if c.isAdmin() {
		return nil
	}
	return c.refusal("this", "the role "+roleAdmin)
}

// Roles returns the caller's roles, sorted and without duplicates. The page shows them.
func (c *caller) Roles() []string {
	return slices.Compact(slices.Sorted(slices.Values(c.roles)))
}
