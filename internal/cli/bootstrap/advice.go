package bootstrap

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"rollcall/internal/base/httpprobe"
	"rollcall/internal/base/text"
	"rollcall/internal/register/agent"
)

// remedies say how the user changes a check: with flags for a service, and with labels for a container. Each completes a sentence.
type remedies struct {
	// setPath and setHost are followed by the value.
	setPath, setHost string
	addHTTPS         string
	useTCP           string
	// takesURL is set if the user has given a whole URL, and not a path.
	takesURL bool
}

var flagRemedies = remedies{
	setPath:  "repeat this command with --check ",
	setHost:  "repeat this command with --check-host ",
	addHTTPS: "repeat this command with --check-header '" + forwardedHTTPS + "'",
	useTCP:   "omit --check and any --check-host or --check-header",
}

func labelRemedies(file string) remedies {
	return remedies{
		setPath:  "give the container the label rollcall.check=",
		setHost:  "give the container the label rollcall.check_host=",
		addHTTPS: fmt.Sprintf("set check_header: [%q] in %s and restart rollcall-host", forwardedHTTPS, file),
		useTCP:   "remove the label rollcall.check",
	}
}

// An adviser tells the user what the latest response to an HTTP check says about its path.
type adviser struct {
	remedies
	check    agent.Check
	response httpprobe.Response // zero for none
}

// observe returns an adviser that gets the responses to a check.
func (r remedies) observe(check *agent.Check) *adviser {
	a := &adviser{remedies: r, check: *check}
	check.OnResponse = func(resp httpprobe.Response) { a.response = resp }
	return a
}

// forget drops the latest response, because the next check may get none.
func (a *adviser) forget() { a.response = httpprobe.Response{} }

// forFailure returns a line to append to the error of a check, or nothing.
func (a *adviser) forFailure() string {
	switch a.response.Status {
	case http.StatusNotFound:
		return fmt.Sprintf("\nThe application does not have the path of the check. Add it, or %sPATH for a cheap page that it has. To check only the port, %s.", a.setPath, a.useTCP)
	case http.StatusUnauthorized:
		return fmt.Sprintf("\nThe path of the check needs a login. Exempt it, or %sPATH for one that does not.", a.setPath)
	}
	return ""
}

// warnings returns what is wrong with a check although it passes.
func (a *adviser) warnings(key string) []string {
	if a.response.Status >= http.StatusBadRequest {
		return nil
	}
	var all []string
	if from, to, ok := a.redirect(); ok {
		shown := url.URL{Scheme: to.Scheme, Host: to.Host, Path: to.Path} // The rest may have secrets.
		all = append(all, fmt.Sprintf("the check of %s only gets a redirect (status %d to %.200s), so it passes even if the application is broken.\nTo fix that, %s.",
			key, a.response.Status, shown.String(), a.forRedirect(from, to)))
	}
	if cookie, err := http.ParseSetCookie(a.response.Header.Get("Set-Cookie")); err == nil {
		all = append(all, fmt.Sprintf("the check of %s gets the cookie %.60s, so each check may start a session, up to 170,000 a day.\n"+
			"To fix that, exempt the path from sessions, or %sPATH for one that sets no cookie.", key, cookie.Name, a.setPath))
	}
	return all
}

// redirect returns the URL that the application has seen, and the one that it redirects to.
func (a *adviser) redirect() (from, to *url.URL, ok bool) {
	location := a.response.Header.Get("Location")
	from, err := url.Parse(a.check.Target)
	if err != nil || a.response.Status < http.StatusMultipleChoices || location == "" {
		return nil, nil, false
	}
	from.Host = cmp.Or(a.check.Host, from.Host)
	to, err = from.Parse(location)
	return from, to, err == nil
}

// forRedirect returns the remedy for a redirect.
func (a *adviser) forRedirect(from, to *url.URL) string {
	isSamePage := strings.TrimSuffix(from.Path, "/") == strings.TrimSuffix(to.Path, "/")
	wantsHTTPS := from.Scheme == "http" && to.Scheme == "https"
	hasHeader := slices.ContainsFunc(a.check.Headers, func(line string) bool { return isHeader(line, "X-Forwarded-Proto") })
	switch {
	case !isSamePage:
	case wantsHTTPS && !hasHeader:
		return a.addHTTPS
	case cmp.Or(from.Path, "/") != cmp.Or(to.Path, "/"):
		return a.setPath + text.ShellWord(a.withPath(to.Path))
	case from.Hostname() != to.Hostname():
		return a.setHost + text.ShellWord(to.Host)
	case wantsHTTPS:
		return "make the application trust the header X-Forwarded-Proto (Django: SECURE_PROXY_SSL_HEADER), or exempt the path from its redirect to HTTPS"
	}
	return "exempt the path from logins and redirects, or " + a.setPath + "PATH for one that answers with 200"
}

// withPath returns the check with another path, in the form in which the user has given it.
func (a *adviser) withPath(path string) string {
	u, _ := url.Parse(a.check.Target) // redirect has parsed it.
	u.Path = path
	if a.takesURL {
		return u.Redacted()
	}
	return u.RequestURI()
}
