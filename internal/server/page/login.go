package page

import (
	"crypto/sha256"
	"encoding/base64"
	"html/template"
	"net/http"
	"strings"

	"rollcall/registry/httpapi"
)

// A session is what the header of every page shows: the node's version, and who is logged in.
type session struct {
	Version string
	// Name is empty on a node without access rules.
	Name, Roles string
	IsReadOnly  bool
}

// A roleHolder is a caller that can list its roles.
type roleHolder interface{ Roles() []string }

func (p *Page) session(r *http.Request) session {
	s := session{Version: p.opts.Version, IsReadOnly: isReadOnly(r)}
	caller := httpapi.CallerOf(r)
	if caller != nil {
		s.Name = caller.String()
	}
	if holder, ok := caller.(roleHolder); ok {
		s.Roles = strings.Join(holder.Roles(), ", ")
	}
	return s
}

// loginStyle is inline, because the stylesheet needs a login too.
const loginStyle = ":root{color-scheme:light dark}body{max-width:42rem;margin:3rem auto;padding:0 1.5rem;font:1rem/1.5 system-ui,sans-serif;" +
	"overflow-wrap:anywhere}h1{font-size:1.375rem}"

// loginPolicy allows that style and nothing else.
var loginPolicy = func() string {
	hash := sha256.Sum256([]byte(loginStyle))
	return "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(hash[:]) + "'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'"
}()

var _ httpapi.LoginPage = (*Page)(nil)

// ServeUnauthorized implements [httpapi.LoginPage]. It shows nothing about the node or the fleet.
func (*Page) ServeUnauthorized(w http.ResponseWriter, r *http.Request, cause error) {
	setSecurityHeaders(w.Header(), loginPolicy)
	answer(w, http.StatusUnauthorized, execute("login-page", map[string]any{
		"Style": template.CSS(loginStyle), "HasToken": r.Header.Get("Authorization") != "", "Cause": cause.Error(),
	}))
}
