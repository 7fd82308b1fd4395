package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// Membership is who a node knows to be in its cluster.
type Membership struct {
	// Members are the nodes that are alive and those that are missing. A registry node names itself first, then the others that are
	// alive by name, and then the missing ones.
	Members []Member `json:"members"`
	// SharedURLs lead to any one of the nodes, as a Kubernetes Service does. Most clusters have none.
	SharedURLs []string `json:"sharedURLs,omitempty"`
	// IsShared reports whether Endpoint is one of them.
	IsShared bool `json:"-"`
	// IsTunneled reports whether Endpoint is a tunnel to one node, so that the client may not reach the others.
	IsTunneled bool `json:"-"`

	// Endpoint is the URL of the node that answered.
	Endpoint string `json:"-"`
	// Raw is the answer as it came, JSON.
	Raw []byte `json:"-"`
}

// Member is one node of a cluster.
type Member struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// ClientURLs are where clients reach it, PeerURLs where other nodes do. Either may be empty.
	ClientURLs []string `json:"clientURLs"`
	PeerURLs   []string `json:"peerURLs"`
	// MissingSince is when the node that answered found this one dead, zero if it is alive.
	MissingSince time.Time `json:"missingSince,omitzero"`
}

// Members asks a node who is in its cluster. A node answers that also when it is not ready for requests for keys.
func (c *Client) Members(ctx context.Context) (*Membership, error) {
	var found *Membership
	resp, err := c.do(ctx, request{
		method: http.MethodGet, path: "/v2/members", repeatable: true,
		decode: func(header http.Header, status int, body []byte) (_ *Response, err error) {
			found, err = decodeMembers(status, body)
			if err == nil {
				found.IsShared = header[nodeHeader] != nil
				found.IsTunneled = header[tunnelHeader] != nil
			}
			return new(Response), err
		},
	})
	if err != nil {
		return nil, err
	}
	found.Endpoint = resp.Endpoint
	return found, nil
}

// ForgetMember removes a missing node from the lists of all nodes that are alive. A node that is down then may still list it.
func (c *Client) ForgetMember(ctx context.Context, name string) error {
	known, err := c.Members(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(known.Members, func(m Member) bool { return m.Name == name })
	if i < 0 {
		return fmt.Errorf("%s has no member named %q", known.Endpoint, name)
	}
	if known.Members[i].MissingSince.IsZero() {
		return fmt.Errorf("member %q is alive: stop it, and it leaves the cluster by itself", name)
	}
	for _, m := range known.Members {
		if m.MissingSince.IsZero() && len(m.ClientURLs) > 0 {
			err = errors.Join(err, c.forgetAt(ctx, known.URLsOf(m), known.Members[i].ID))
		}
	}
	return err
}

// forgetAt has one node forget another.
func (c *Client) forgetAt(ctx context.Context, urls []string, id string) error {
	at, err := c.at(urls)
	if err != nil {
		return err
	}
	_, err = at.do(ctx, request{
		method: http.MethodDelete, path: "/v2/members/" + id, repeatable: true,
		decode: func(_ http.Header, status int, body []byte) (*Response, error) {
			if status == http.StatusNoContent || status == http.StatusNotFound { // or it did not know the member
				return new(Response), nil
			}
			return nil, decodeError(status, body)
		},
	})
	return err
}

// inquiryTimeout bounds a request that goes to each node, so that one that hangs does not delay the result for long.
const inquiryTimeout = 2500 * time.Millisecond

// inquire sends a request once to the node with these URLs.
func (c *Client) inquire(ctx context.Context, urls []string, r request) error {
	at, err := c.at(urls)
	if err != nil {
		return err
	}
	if at.rounds = 1; at.timeout == defaultTimeout {
		at.timeout = inquiryTimeout
	}
	_, err = at.do(ctx, r)
	return err
}

// at returns a client of one other node.
func (c *Client) at(urls []string) (*Client, error) {
	nodes, err := newNodeList(urls)
	if err != nil {
		return nil, err
	}
	other := *c
	other.relay = c.relayOf(urls)
	if other.relay == "" {
		other.nodes = nodes
	}
	return &other, nil
}

func decodeMembers(status int, body []byte) (*Membership, error) {
	if status != http.StatusOK {
		return nil, decodeError(status, body)
	}
	m := &Membership{Raw: body}
	if err := json.Unmarshal(body, m); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	if len(m.Members) == 0 {
		return nil, fmt.Errorf("%w: no members", errNoAnswer)
	}
	return m, nil
}
