package enroll

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
)

// The routes of a node that has the CA key. Both take POST.
const (
	// JoinPath takes a joinRequest. The token in it is the only credential.
	JoinPath = "/v1/join"
	// CheckInPath takes a checkInRequest. The machine's certificate is the credential.
	CheckInPath = "/v1/check-in"
)

// maxMessage is the size of the largest request or answer in bytes. An answer to a node holds the rules file.
const maxMessage = 4 << 20

// A joinRequest asks for a machine's first certificate.
type joinRequest struct {
	Token string `json:"token"`
	// CSR is a certificate request in DER. Only its public key and its signature are used.
	CSR  []byte `json:"csr"`
	Name string `json:"name"`
	// Service is the one that a host wants to register in. With AllServices it wants all of the token.
	Service     string `json:"service,omitempty"`
	AllServices bool   `json:"all_services,omitempty"`
	// Others are further services of a host. It gets those that the token allows.
	Others []string `json:"others,omitempty"`
	// RealIP is the --real-ip of a load balancer.
	RealIP string `json:"real_ip,omitempty"`
	// Addresses are those of a node, for its certificate.
	Addresses []string `json:"addresses,omitempty"`
	// Declared are the addresses of another machine. They count only at a shared URL.
	Declared []string `json:"declared,omitempty"`
	// ForwardedFor is the source of a join at a shared URL. It counts only if a node sends it.
	ForwardedFor netip.Addr `json:"forwarded_for,omitzero"`
	// DryRun checks everything, changes nothing, and returns neither a certificate nor secrets.
	DryRun bool `json:"dry_run,omitempty"`
}

// A checkInRequest is what a machine says about itself.
type checkInRequest struct {
	// Addresses are those of its interfaces.
	Addresses []string `json:"addresses,omitempty"`
	// IsLast is set by a program that stops. That frees the machine's name, unless WillReturn says that it only restarts or reboots.
	IsLast     bool `json:"last,omitempty"`
	WillReturn bool `json:"will_return,omitempty"`
	// Troubles are the details of all that an agent has. Agent tells the agents of one host apart.
	Troubles map[inventory.TroubleKind]string `json:"troubles,omitempty"`
	Agent    string                           `json:"agent,omitempty"`
	// Metrics is nil for a program without a metrics port.
	Metrics *metricsPort `json:"metrics,omitempty"`
	// Version is the running program's version, or noVersion. Earlier releases leave it out.
	Version string `json:"version,omitempty"`
}

// An Answer is what a machine gets from a join or a check-in.
type Answer struct {
	// Time is the node's clock.
	Time time.Time `json:"time"`
	// From is the address that the node sees the machine at.
	From netip.Addr `json:"from,omitzero"`
	// Nodes are all nodes of the cluster: the one that answers first, missing ones last.
	Nodes []Member `json:"nodes"`
	// IsShared is true if Nodes has only the one that answers, with a URL that leads to any node.
	IsShared bool `json:"shared,omitempty"`
	// Certificate is a new certificate followed by the CA's, in PEM. It is empty if the present one is not due.
	Certificate string `json:"certificate,omitempty"`
	// Services are those of the token. A load balancer whose token has none gets the cluster's service, or the Candidates if that is unclear.
	Services   []string `json:"services,omitempty"`
	Candidates []string `json:"candidates,omitempty"`
	// RealIP is the value of [RealIPKey], for a load balancer.
	RealIP string `json:"real_ip,omitempty"`
	// Cluster is for nodes only.
	Cluster *Cluster `json:"cluster,omitempty"`
	// Network is the one by which the answer came.
	Network Network `json:"-"`

	endpoint string // that has answered
}

// Prefer gives each node its URL in a network, if it advertises another one.
func (a *Answer) Prefer(n Network) {
	for i := range a.Nodes {
		n.prefer(&a.Nodes[i])
	}
}

// Endpoints returns the client URLs of all nodes.
func (a *Answer) Endpoints() []string {
	var urls []string
	for _, node := range a.Nodes {
		urls = append(urls, node.URLs...)
	}
	return urls
}

// JoinOrder returns the client URLs in an order that is the same for all machines. So joins that race for a name or for a single-use
// token meet at one node, which admits only one.
func (a *Answer) JoinOrder() []string {
	rank := map[bool]int{true: 1}
	sorted := Answer{Nodes: slices.SortedFunc(slices.Values(a.Nodes), func(x, y Member) int {
		return cmp.Or(cmp.Compare(rank[x.Missing], rank[y.Missing]), cmp.Compare(x.Name, y.Name))
	})}
	return sorted.Endpoints()
}

// A Member is a node of the cluster.
type Member struct {
	Name    string   `json:"name"`
	URLs    []string `json:"urls"`
	Gossip  string   `json:"gossip,omitempty"` // HOST:PORT
	Missing bool     `json:"missing,omitempty"`
	// Addresses are all that its certificate is valid for.
	Addresses []netip.Addr `json:"addresses,omitempty"`
}

// Cluster holds the secrets and the settings that all nodes share.
type Cluster struct {
	Name         string        `json:"name"`
	CAKey        string        `json:"ca_key"`
	GossipKeys   string        `json:"gossip_keys"`
	Rules        string        `json:"rules"`
	SecretPrefix []string      `json:"secret_prefix,omitempty"`
	CertLifetime time.Duration `json:"cert_lifetime"`
}

// A Code says why a node has refused a machine.
type Code string

// The codes.
const (
	CodeInvalid      Code = "invalid"       // the request
	CodeUnknownToken Code = "unknown_token" // never created, or revoked
	CodeExpired      Code = "expired"       // the token
	CodeUsed         Code = "used"          // a single-use token, by another machine
	CodeRole         Code = "role"          // the token has another role
	CodeService      Code = "service"       // the token is for other services
	CodeNameTaken    Code = "name_taken"
	CodeRevoked      Code = "revoked"     // the machine
	CodeNeedsNewKey  Code = "new_key"     // the machine's key is revoked, and the token is newer than the revocation
	CodeLimit        Code = "limit"       // too many machines have joined with the token
	CodeCertificate  Code = "certificate" // missing, expired, or not of the cluster's CA
)

// A RefusedError is a node's reason for not admitting a machine. The node has changed nothing.
type RefusedError struct {
	Code    Code   `json:"code"`
	Message string `json:"message"`
}

func (r *RefusedError) Error() string { return r.Message }

// A Request says who wants to join.
type Request struct {
	Token Secret
	Name  string
	// Service and Others are for a host. Without Service it joins for all services of the token. Addresses are for a node.
	Service   string
	Others    []string
	Addresses []string
	// RealIP is for a load balancer.
	RealIP string
	// Declared is the result of [Declare].
	Declared []netip.Addr
	// Key is the machine's private key in PEM. It is not sent.
	Key []byte
}

// identity returns who the request is for, without the ID.
func (r *joinRequest) identity(t inventory.Token) pki.Identity {
	id := pki.Identity{Role: t.Role, Name: r.Name, Declared: globalIPs(r.Declared)}
	if t.Role == pki.Sync {
		id.Services = t.Services
	}
	if t.Role == pki.Host {
		if id.Services = t.Services; !r.AllServices || len(t.Services) == 0 {
			id.Services = []string{r.Service}
		}
	}
	return id
}
