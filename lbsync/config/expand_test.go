package config

import "testing"

// Each service of a prefix such as /services/* has a directory of its own at the second site, too.
func TestExpandWithSecondSite(t *testing.T) {
	for given, want := range map[string]string{"/far/*": "/far/", "": ""} {
		c := Config{Services: map[string]Service{"all": {Prefix: "/services/*", Remote: &Remote{Prefix: given, Below: 2}}}}
		c.Expand(func(string) []string { return []string{"api", "web"} })
		for _, name := range []string{"api", "web"} {
			s, prefix := c.Services[name], want
			if want != "" {
				prefix += name
			}
			if s.Prefix != "/services/"+name || s.Remote == nil || s.Remote.Prefix != prefix || s.Remote.Below != 2 {
				t.Errorf("%q: %s is at %s and %+v", given, name, s.Prefix, s.Remote)
			}
		}
	}
}

// The name of a service with /* is no backend, so a directory may have it.
func TestDirectoryWithTheNameOfAPattern(t *testing.T) {
	c := Config{Services: map[string]Service{"apps": {Prefix: "/a/*"}, "jobs": {Prefix: "/j/*"}}}
	c.Expand(func(prefix string) []string { return map[string][]string{"/a": {"jobs"}, "/j": {"mail"}}[prefix] })
	if len(c.Services) != 2 || c.Services["jobs"].Prefix != "/a/jobs" || c.Services["mail"].Prefix != "/j/mail" {
		t.Errorf("%+v", c.Services)
	}
}
