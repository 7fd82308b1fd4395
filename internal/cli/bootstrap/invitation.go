package bootstrap

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"rollcall/internal/base/nodeurl"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// An Invitation is a new token with its secret.
type Invitation struct {
	inventory.Token
	Secret string `json:"token"`
	// Command is what a machine runs to join, or what installs a pod sync. It is empty for an API token.
	Command string `json:"command,omitempty"`
	// Nodes are the addresses in an API token.
	Nodes []string `json:"-"`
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

// Invite creates a token. An API token, or the command of a join token, names the nodes or the address that they share.
func Invite(ctx context.Context, c *client.Client, t inventory.Token, ttl time.Duration) (Invitation, error) {
	cluster, err := c.Members(ctx)
	if err != nil {
		return Invitation{}, err
	}
	t, secret, err := enroll.Admin{Client: c}.CreateToken(ctx, t, ttl)
	if err != nil {
		return Invitation{}, err
	}
	addresses, warning := nodeAddresses(cluster, t.Role)
	if !t.Role.IsMachine() {
		i := Invitation{Token: t, Nodes: addresses, Warning: warning}
		i.allowFor(earlierNodes(ctx, c))
		secret.Nodes = strings.Join(i.Nodes, ",")
		i.Secret = secret.Text()
		return i, nil
	}
	i := Invitation{Token: t, Secret: secret.Text(), Warning: warning}
	i.Command = fmt.Sprintf("registry join %s --token %s", strings.Join(addresses, ","), i.Secret)
	if t.Role == pki.Host {
		i.Command += " --service " + t.Services[0] + " --port 8080 --check /"
	}
	if t.Role == pki.Sync {
		i.Command = syncCommands(addresses, i.Secret)
	}
	return i, nil
}

// earlierNodes returns the running nodes that know neither deployers nor tokens with addresses.
func earlierNodes(ctx context.Context, c *client.Client) (names []string) {
	machines, _ := enroll.Admin{Client: c}.Machines(ctx) // The token exists already, so it is printed in any case.
	for _, m := range machines {
		if m.Role == pki.Node && m.Version == enroll.EarlierVersion {
			names = append(names, m.Name)
		}
	}
	return names
}

// allowFor gives an API token the form that earlier nodes accept from any client, if there is one.
func (i *Invitation) allowFor(earlier []string) {
	if len(earlier) == 0 {
		return
	}
	i.Warning = "an earlier release runs on " + strings.Join(earlier, ", ")
	if i.Role == pki.Deployer {
		i.Warning += ", and refuses this token. Upgrade all nodes."
		return
	}
	i.Nodes = nil
	i.Warning += ", so this token needs --endpoints and --cacert. Create another when all nodes are upgraded."
}

// nodeAddresses returns where the holder of a token finds the nodes. An API token lasts for months, so it has the missing nodes too.
func nodeAddresses(cluster *client.Membership, role pki.Role) (addresses []string, warning string) {
	if len(cluster.SharedURLs) > 0 && role != pki.Node {
		return sharedAddress(cluster.SharedURLs[0])
	}
	if len(cluster.SharedURLs) > 0 {
		warning = "a node cannot join through the shared address. In Kubernetes, raise the chart's replicaCount instead."
	}
	for _, m := range cluster.Members {
		if len(m.ClientURLs) > 0 && (m.MissingSince.IsZero() || !role.IsMachine()) {
			addresses = append(addresses, nodeurl.Short(m.ClientURLs[0]))
		}
	}
	return addresses, warning
}

// parseAddress returns the URL for HOST, HOST:PORT or a URL.
func parseAddress(address string) (*url.URL, error) {
	u, err := url.Parse(nodeurl.Secure(address))
	if err == nil && u.Scheme == "http" {
		return nil, fmt.Errorf(`invalid address %.100q: a node with plain HTTP is open, and admits no machines; `+
			`use "registry register" there (docs/guides/by-hand.md), or the https URL of a secure node`, address)
	}
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || strings.Trim(u.Path, "/") != "" {
		return nil, fmt.Errorf("invalid address %.100q: must be HOST, HOST:PORT or an https URL of a node", address)
	}
	if u.Port() == "" {
		u.Host = net.JoinHostPort(u.Hostname(), clientPort)
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}
