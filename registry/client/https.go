package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
)

// The routes for the private keys of HTTPS certificates. Both take POST with a form, at a node that has the cluster CA's key.
const (
	SealKeyPath  = "/v1/https/seal"
	OpenKeysPath = "/v1/https/keys"
)

// ErrNoHTTPS is the failure of a node that does not manage HTTPS certificates.
var ErrNoHTTPS = errors.New(`the node does not manage certificates: it runs an older version, or was not set up with "registry init"`)

// A SiteKey is the private key of an HTTPS certificate in PEM, or the reason why a node cannot provide it.
type SiteKey struct {
	PEM string `json:"pem,omitempty"`
	// Chain is the certificate that an opened key belongs to, in PEM.
	Chain string `json:"chain,omitempty"`
	Error string `json:"error,omitempty"`
}

// SealKey has a node encrypt a private key of PKCS #8, so that it can be stored in the registry. It needs an administrator.
func (c *Client) SealKey(ctx context.Context, keyPEM string) (sealedPEM string, err error) {
	keys, err := c.postKeys(ctx, SealKeyPath, []string{keyPEM})
	if err != nil {
		return "", err
	}
	if keys[0].Error != "" {
		return "", errors.New(keys[0].Error)
	}
	return keys[0].PEM, nil
}

// OpenKeys returns the private keys of the certificates at some keys of the registry, in their order. It needs a joined load balancer.
// The node may have an older or a newer certificate than the caller.
func (c *Client) OpenKeys(ctx context.Context, keys []string) ([]SiteKey, error) {
	return c.postKeys(ctx, OpenKeysPath, keys)
}

func (c *Client) postKeys(ctx context.Context, path string, keys []string) (answer []SiteKey, err error) {
	decode := func(_ http.Header, status int, body []byte) (*Response, error) {
		if status == http.StatusNotFound {
			return nil, ErrNoHTTPS // The next node may be newer.
		}
		if status != http.StatusOK {
			return nil, decodeError(status, body)
		}
		answer = nil
		if json.Unmarshal(body, &answer) != nil || len(answer) != len(keys) {
			return nil, fmt.Errorf("%w: invalid list of keys", errNoAnswer)
		}
		return new(Response), nil
	}
	_, err = c.doRounds(ctx, request{method: http.MethodPost, path: path, form: url.Values{"key": keys}, repeatable: true, decode: decode})
	return answer, err
}
