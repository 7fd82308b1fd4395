package certs

import (
	"context"
	"errors"
	"net/mail"
	"net/url"
	"strings"

	"rollcall/internal/model/https"
)

// staging is Let's Encrypt's CA for trials.
const staging = "https://acme-staging-v02.api.letsencrypt.org/directory"

func isStaging(ca string) bool {
	return strings.HasPrefix(ca, strings.TrimSuffix(staging, "directory"))
}

// ParseCA returns the URL of an ACME directory. It also accepts "letsencrypt" and "staging".
func ParseCA(arg string) (string, error) {
	u, err := url.Parse(arg)
	switch {
	case arg == "letsencrypt":
		return https.LetsEncrypt, nil
	case arg == "staging":
		return staging, nil
	case err != nil || u.Scheme != "https" || u.Hostname() == "":
		return "", errors.New("must be letsencrypt, staging, or the URL of an ACME directory, starting with https://")
	case u.User != nil:
		return "", errors.New("must have no user or password, because every machine can read it")
	}
	return arg, nil
}

// IsEmail reports whether an argument is one bare address.
func IsEmail(arg string) bool {
	parsed, err := mail.ParseAddress(arg)
	return err == nil && parsed.Address == arg
}

// Enable accepts the terms of a CA, and gives routes certificates. Without a URL the stored one stays, unless it is for trials.
func (o Operator) Enable(ctx context.Context, email, ca string) error {
	v, err := o.readIfSupported(ctx)
	if err != nil {
		return err
	}
	if ca == "" && !isStaging(v.CA) {
		ca = v.CA
	}
	if ca == "" {
		ca = https.LetsEncrypt
	}
	p := newPlan("enable")
	p.say("HTTPS is enabled. This accepts the terms of service of the CA at %s for %s.", ca, email)
	if v.CA != "" && v.CA != ca {
		p.set(https.ScriptCAKey, v.ScriptCA)
		p.say("The previous CA was %s. Its certificates get replaced, but a trusted one never by an untrusted one.", v.CA)
	}
	p.set(https.CAKey, ca) // It comes first, so that no node orders from the previous CA.
	p.set(https.EmailKey, email)
	p.set(https.EnabledKey, https.Yes)
	p.addManaged(v.after(p.edits...))
	p.say("Each new route gets a certificate and a redirect. To exempt a name: registry route set NAME SERVICE --https off")
	p.say("Behind a CDN that connects by plain HTTP, use --https no-redirect.")
	if isStaging(ca) {
		p.say("Browsers do not trust this staging CA, so nothing is redirected yet. For real certificates: %s",
			o.waitingCommand("https", "enable", email))
	}
	return o.apply(ctx, v, p)
}

// addManaged expects a certificate for each managed name, and says which routes get none.
func (p *plan) addManaged(next view) {
	for _, s := range next.sites {
		switch c := s.Wanted.Certificate; {
		case s.Wanted.IsManaged && !s.Wanted.IsAdded && next.isValid(c) && c.IsUploaded: // Its visitors do not wait for the CA.
			p.remarks.add(s.Name, "gets a certificate, which takes over before its upload expires")
		case s.Wanted.IsManaged:
			p.expectIssued(next, s.Name)
		case len(s.Wanted.Routes) > 0 && !next.isValid(c):
			p.remarks.add(s.Name, "gets no certificate: "+next.whyUnmanaged(s.Wanted))
		}
	}
}

// Disable ends the orders and renewals for routes.
func (o Operator) Disable(ctx context.Context) error {
	v, err := read(ctx, o.Source, nil)
	if err != nil {
		return err
	}
	p := newPlan("disable")
	if v.IsEnabled {
		p.set(https.EnabledKey, https.No)
	}
	p.say("Routes get no further certificates or renewals.")
	for _, s := range v.after(p.edits...).sites {
		switch c := s.Wanted.Certificate; {
		case s.Wanted.IsManaged:
			p.remarks.add(s.Name, `was added by name, and is renewed until "registry https rm NAME"`)
		case v.isValid(c) && !c.IsUploaded:
			p.Names = append(p.Names, s.Name)
			p.remarks.add(s.Name, "is served until its certificate expires on "+day(c.Validity().End)+"; visits by HTTPS then fail")
		}
	}
	if len(p.Names) > 0 {
		p.say("A redirect stays after that, so plain HTTP fails too. To end it: registry route set NAME SERVICE --https off")
	}
	if v.IsEnabled {
		p.say("To undo: %s", o.waitingCommand("https", "enable", v.Email, "--ca="+v.CA))
	}
	return o.apply(ctx, v, p)
}
