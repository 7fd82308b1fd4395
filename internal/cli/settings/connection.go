package settings

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"rollcall/internal/base/nodeurl"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// TokenVariable holds an API token. "registry join" takes a join token from it, which all other commands ignore.
const TokenVariable = "ROLLCALL_TOKEN"

const usesConnection = "uses-connection"

// UseConnection marks the flags of a command that reaches the nodes by a [Connection]. They must include --endpoints.
func UseConnection(flags *pflag.FlagSet) {
	_ = flags.SetAnnotation(endpointsFlag, usesConnection, []string{"true"}) // It fails only without the flag.
}

// A Connection is what the flags, the variables and the client settings say about the way to the nodes.
type Connection struct {
	Endpoints []string
	// HasEndpoints is false if Endpoints are the default.
	HasEndpoints bool
	TLS          client.TLSFiles
	TokenFile    string
	// Variable is the value of [TokenVariable].
	Variable string
}

// sharedRounds is for one address that leads to all nodes. Until a node has responded, a round tries only one of them.
const sharedRounds = 6

// Resolve returns the endpoints, and the options for TLS, the token and the rounds. A token supplies the nodes and the CA by default.
func (c Connection) Resolve() (endpoints []string, o client.Options, err error) {
	o.TLS, err = c.TLS.Config()
	if err != nil {
		return nil, o, err
	}
	token, err := c.token()
	if err != nil {
		return nil, o, err
	}
	o.Token = c.tokenSource(token)
	endpoints = c.Endpoints
	if !c.HasEndpoints && token.Nodes != "" {
		endpoints = token.Endpoints()
	}
	if token.Pin != "" && c.TLS.CACert == "" {
		o.TLS = c.pinned(o.TLS, token)
	}
	machine, _ := enroll.Joined(c.TLS.Cert)
	if len(machine.Declared) > 0 || !c.HasEndpoints && len(token.Endpoints()) == 1 {
		o.Rounds = sharedRounds
	}
	return endpoints, o, nil
}

// token returns the API token that applies, or the zero value.
func (c Connection) token() (enroll.Secret, error) {
	if c.TokenFile != "" {
		return tokenIn(c.TokenFile), nil
	}
	if c.WhyIgnored() != "" {
		return enroll.Secret{}, nil
	}
	token, err := enroll.ParseAPIToken(c.Variable)
	if err != nil {
		return token, errors.New(TokenVariable + ` is invalid: copy all of it, and nothing else, from the output of "registry token create"`)
	}
	return token, nil
}

// tokenIn returns the API token in a file, or the zero value. The file may hold another kind, and a request reports its errors.
func tokenIn(path string) enroll.Secret {
	if path == "" {
		return enroll.Secret{}
	}
	text, _ := client.TokenFile(path)()
	token, _ := enroll.ParseAPIToken(text)
	return token
}

// pinnedPart finds a token that was pasted badly. To ignore it would run the command with the machine's rights, in the machine's cluster.
var pinnedPart = regexp.MustCompile(`(reader|deployer|admin)-[a-z2-7]{8}-[a-z2-7]{26}-`)

// WhyIgnored returns why the variable is not used, or "" if it is.
func (c Connection) WhyIgnored() string {
	token, err := enroll.ParseAPIToken(c.Variable)
	isInsecure := func(endpoint string) bool { return !isHTTPS(nodeurl.Secure(endpoint)) }
	switch {
	case c.TokenFile != "" || c.TLS.Cert != "":
		return "the command has a certificate or a token file"
	case strings.TrimSpace(c.Variable) == "":
		return "it is empty"
	case errors.Is(err, enroll.ErrForeignToken) && !pinnedPart.MatchString(c.Variable):
		return `it is not from "registry token create"; other tokens need --token-file`
	case errors.Is(err, enroll.ErrJoinToken):
		return err.Error()
	case c.HasEndpoints && slices.ContainsFunc(c.Endpoints, isInsecure):
		return "it is never sent by plain HTTP"
	case err == nil && !c.HasEndpoints && token.Nodes == "":
		return "it does not name the nodes; create a new token, or pass --endpoints and --cacert"
	}
	return ""
}

// tokenSource sends an API token without its pin and nodes, which nodes of earlier releases do not expect.
func (c Connection) tokenSource(token enroll.Secret) client.TokenSource {
	switch {
	case c.TokenFile != "":
		return func() (string, error) {
			text, err := client.TokenFile(c.TokenFile)()
			if current, invalid := enroll.ParseAPIToken(text); invalid == nil {
				return current.Credential(), nil
			}
			return text, err
		}
	case token.ID != "":
		return func() (string, error) { return token.Credential(), nil }
	}
	return nil
}

// pinned makes TLS settings accept the nodes of a token's cluster. With --token-file and --endpoints, the system's CAs count too, as they
// do for any other token: there may be a reverse proxy.
func (c Connection) pinned(conf *tls.Config, token enroll.Secret) *tls.Config {
	if conf == nil {
		conf = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	conf.InsecureSkipVerify = true
	conf.VerifyConnection = func(state tls.ConnectionState) error {
		err := token.VerifyNode(state.PeerCertificates)
		if err != nil && c.TokenFile != "" && c.HasEndpoints && isTrustedBySystem(state, c.Endpoints) {
			return nil
		}
		return err
	}
	return conf
}

// isTrustedBySystem reports whether the system's CAs verify a server as one of the endpoints. The state names no IP address.
func isTrustedBySystem(state tls.ConnectionState, endpoints []string) bool {
	chain := state.PeerCertificates
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}
	if _, err := chain[0].Verify(x509.VerifyOptions{DNSName: state.ServerName, Intermediates: intermediates}); err != nil {
		return false
	}
	return slices.ContainsFunc(endpoints, func(endpoint string) bool {
		u, err := url.Parse(endpoint)
		return err == nil && chain[0].VerifyHostname(u.Hostname()) == nil
	})
}
