package bootstrap

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"rollcall/internal/security/enroll"
	"rollcall/internal/security/pki"
	"rollcall/registry/client"
)

// An Invitation is a new token with its secret.
type Invitation struct {
	enroll.Token
	Secret string `json:"token"`
	// Command is what a machine runs to join, or what installs a pod sync. It is empty for an API token.
	Command string `json:"command,omitempty"`
	// Warning says for whom the command will not work. It is mostly empty.
	Warning string `json:"-"`
}

// Advised returns the command for people to edit. It suggests a path that is made for checks. Programs run Command unedited, so that has
// a path which every application serves.
func (i Invitation) Advised() string {
	if i.Role == pki.Host {
		return i.Command + "health"
	}
	return i.Command
}

// Invite creates a token. Its command names all nodes that are alive, or the address that they share.
func Invite(ctx context.Context, c *client.Client, t enroll.Token, ttl time.Duration) (Invitation, error) {
	cluster, err := c.Members(ctx)
	if err != nil {
		return Invitation{}, err
	}
	t, secret, err := enroll.Admin{Client: c}.CreateToken(ctx, t, ttl)
	i := Invitation{Token: t, Secret: secret.Text()}
	if err != nil || !t.Role.IsMachine() {
		return i, err
	}
	var addresses []string
	for _, m := range cluster.Members {
		if m.MissingSince.IsZero() && len(m.ClientURLs) > 0 {
			addresses = append(addresses, shortAddress(m.ClientURLs[0]))
		}
	}
	if len(cluster.SharedURLs) > 0 && t.Role == pki.Node {
		i.Warning = "a node cannot join through the shared address. In Kubernetes, raise the chart's replicaCount instead."
	} else if len(cluster.SharedURLs) > 0 {
		addresses, i.Warning = sharedAddress(cluster.SharedURLs[0])
	}
	i.Command = fmt.Sprintf("registry join %s --token %s", strings.Join(addresses, ","), i.Secret)
	if t.Role == pki.Host {
		i.Command += " --service " + t.Services[0] + " --port 8080 --check /"
	}
	if t.Role == pki.Sync {
		i.Command = syncCommands(addresses, i.Secret)
	}
	return i, nil
}

// shortAddress returns a node's URL without what [parseAddress] adds.
func shortAddress(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil || u.Port() != clientPort {
		return strings.TrimPrefix(endpoint, "https://")
	}
	return u.Hostname()
}

// parseAddress returns the URL for HOST, HOST:PORT or a URL.
func parseAddress(address string) (*url.URL, error) {
	text := strings.TrimSpace(address)
	if net.ParseIP(text) != nil {
		text = net.JoinHostPort(text, clientPort)
	}
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err == nil && u.Scheme == "http" {
		return nil, fmt.Errorf(`invalid address %.100q: a node with plain HTTP is open, and admits no machines; `+
			`use "registry register" there (docs/by-hand.md), or the https URL of a secure node`, address)
	}
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || strings.Trim(u.Path, "/") != "" {
		return nil, fmt.Errorf("invalid address %.100q: must be HOST, HOST:PORT or an https URL of a node", address)
	}
	if u.Port() == "" {
		u.Host = net.JoinHostPort(u.Hostname(), clientPort)
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}
