package access

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"rollcall/internal/model/pki"
	"rollcall/registry"
)

// checkReadSecrets validates the keys that a rule lets its callers read. A machine chooses its own name, so that cannot be a part of them.
func (r *rule) checkReadSecrets() error {
	for _, key := range r.ReadSecrets {
		literal := key
		if r.Enrolled == pki.Host {
			literal = strings.ReplaceAll(key, serviceVariable, "")
		}
		if !path.IsAbs(key) || key == "/" || path.Clean(key) != key || strings.ContainsAny(literal, `*?[\{}`) {
			return fmt.Errorf("invalid read_secrets %q: must be a key or directory such as /creds/web, without wildcards; only enrolled: host can use %s",
				key, serviceVariable)
		}
	}
	return nil
}

// secretsOf returns the keys that a rule lets an identity read.
func (id *identity) secretsOf(r *rule) (keys []registry.Key) {
	for _, pattern := range r.ReadSecrets {
		for _, key := range id.expand(pattern, "") {
			keys = append(keys, registry.Key(key))
		}
	}
	return keys
}

// isWithin reports whether a key is one of some directories, or below one.
func isWithin(key registry.Key, dirs []registry.Key) bool {
	return slices.ContainsFunc(dirs, func(dir registry.Key) bool { return key == dir || key.IsBelow(dir) })
}

// warnOfPublicSecrets logs the keys that a rule takes for secrets, and that every role can read.
func (c *Control) warnOfPublicSecrets(r rule) {
	for _, key := range r.ReadSecrets {
		if !isWithin(registry.Key(key), c.opts.Secret) {
			c.opts.Log.Warn("read_secrets has a key that every role can read; add its directory to --secret-prefix", "access", c.opts.Rules, "key", key)
		}
	}
}
