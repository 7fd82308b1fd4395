package nginxcerts

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/model/https"
)

// An ownDir has the outlet's files.
type ownDir string

const (
	httpFile     = "http.conf"
	serverFile   = "server.conf"
	plainFile    = "plain.conf"
	listenFile   = "listen.conf"
	passwordFile = "password"
	recordFile   = "loaded.json"
	copiesDir    = "copies"
)

func (d ownDir) file(name string) string { return filepath.Join(string(d), name) }

// All keys are regular expressions. A plain key that is too long for the operator's map_hash_bucket_size would keep nginx from starting.
const httpFormat = `# lbsync writes this file. Include it at the end of the http block.
map $ssl_server_name $rollcall_certificate {
    default no-certificate-for-this-name;
%s}
map $host $rollcall_answer {
    default "";
%s}
map $host $rollcall_secure {
    default "";
%s}
map $request_uri $rollcall_challenge {
    default "";
    "~^/[.]well-known/acme-challenge/(?<rollcall_token>[A-Za-z0-9_-]+)$" $rollcall_answer;
}
map $scheme$request_uri $rollcall_redirect {
    default "";
    "~^http/(?![.]well-known/acme-challenge/)" $rollcall_secure;
}
# A CDN that connects by plain HTTP says that its visitor has used HTTPS.
map $http_x_forwarded_proto $rollcall_scheme {
    default $scheme;
    ~^https$ https;
}
`

// These rules are no locations, so they also precede a "return" in the server block.
const rules = `if ($rollcall_challenge) { return 200 $rollcall_challenge; }
if ($rollcall_redirect) { return 308 https://$host$request_uri; }
`

const plainText = "# lbsync writes this file. Include it at the top of a server block that does not serve lbsync's certificates.\n" + rules

const serverFormat = `# lbsync writes this file. Include it at the top of a server block without ssl_certificate lines.
ssl_certificate "%[1]s/$rollcall_certificate";
ssl_certificate_key "%[1]s/$rollcall_certificate";
ssl_password_file %[2]q;
` + rules

// These forms keep the registry's values from breaking nginx's syntax.
var (
	nameForm       = regexp.MustCompile(`^(\*\.)?[\w.-]+$`)
	thumbprintForm = regexp.MustCompile(`^[\w-]{1,128}$`)
)

func (d ownDir) writeIncludes(p *plan) error {
	answers := map[https.Name]string{}
	for _, name := range p.challenges() {
		answers[name] = "$rollcall_token." + p.Thumbprint
	}
	redirects := map[https.Name]string{}
	for name := range p.Redirects {
		redirects[name] = "0"
		if p.shouldRedirect(name) {
			redirects[name] = "1"
		}
	}
	return errors.Join(
		writeIfChanged(d.file(httpFile), fmt.Sprintf(httpFormat, entries(p.allCopies()), entries(answers), entries(redirects))),
		writeIfChanged(d.file(serverFile), fmt.Sprintf(serverFormat, d.file(copiesDir), d.file(passwordFile))),
		writeIfChanged(d.file(plainFile), plainText),
	)
}

// entries returns the lines of a map. The first match wins, and the reverse order puts wildcards last.
func entries(values map[https.Name]string) string {
	var lines strings.Builder
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(values))) {
		if nameForm.MatchString(string(name)) {
			pattern := strings.Replace(regexp.QuoteMeta(string(name)), `\*`, "[^.]+", 1)
			fmt.Fprintf(&lines, "    ~*^%s$ %s;\n", pattern, values[name])
		}
	}
	return lines.String()
}

func writeIfChanged(path, text string) error {
	present, err := os.ReadFile(path)
	if err == nil && string(present) == text {
		return nil
	}
	return atomicfile.WriteBytes(path, []byte(text))
}
