package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// A HostChange is what a listing does not show about the key of a host: that it is gone, or has just changed.
type HostChange struct {
	Key string `json:"key"`
	// Value is the latest one that the key had.
	Value string `json:"value"`
	// Since is when the key got that value. If it has expired, it is the time of the last heartbeat.
	Since time.Time `json:"since"`
	// Ended is when the key expired or was removed; zero if it exists.
	Ended   time.Time `json:"ended,omitzero"`
	Expired bool      `json:"expired,omitempty"`
	// Replaced is true for an expired key whose place a new one in its directory has taken.
	Replaced bool `json:"replaced,omitempty"`
	// Conflict is the address of another machine that has lately tried to register under the key.
	Conflict string `json:"conflict,omitempty"`
}

// HostChanges is the answer to GET /v1/why/?hosts=true.
type HostChanges struct {
	Hosts []HostChange `json:"hosts"`
}

// HostChanges asks one node for the hosts that are gone or have just changed, as far as its history reaches.
func (c *Client) HostChanges(ctx context.Context) ([]HostChange, error) {
	var found HostChanges
	_, err := c.do(ctx, request{
		method: http.MethodGet, path: WhyPath + "/", query: url.Values{"hosts": {"true"}}, repeatable: true,
		decode: func(_ http.Header, status int, body []byte) (*Response, error) {
			switch status {
			case http.StatusOK:
				return new(Response), json.Unmarshal(body, &found)
			case http.StatusNotFound: // An etcd.
				return new(Response), nil
			}
			return nil, decodeError(status, body)
		},
	})
	if err == nil && found.Hosts == nil {
		err = errors.New("the node does not support this request; upgrade it")
	}
	return found.Hosts, err
}

// Readiness is what a node reports at /readyz.
type Readiness struct {
	// Failures are the checks that fail; a ready node has none. Warnings are faults that leave it ready.
	Failures, Warnings []string
	// Rules is a fingerprint of the node's access rules, or "none". It is empty if the node does not tell, or not to this caller.
	Rules string
	// SecretPrefixes are sorted. They are known only if Rules is.
	SecretPrefixes []string
}

// Readiness asks the node with these URLs whether it is ready.
func (c *Client) Readiness(ctx context.Context, urls []string) (Readiness, error) {
	var found Readiness
	err := c.inquire(ctx, urls, request{
		method: http.MethodGet, path: "/readyz", query: url.Values{"verbose": {"true"}, "access": {"true"}}, repeatable: true,
		decode: func(header http.Header, status int, body []byte) (*Response, error) {
			if status == http.StatusFailedDependency || status == http.StatusUnauthorized && header[nodeHeader] != nil { // from a relay
				return nil, decodeError(status, body)
			}
			if found = parseReadiness(string(body)); status != http.StatusOK && len(found.Failures) == 0 {
				return nil, fmt.Errorf("/readyz: HTTP status %d", status)
			}
			found.Rules, found.SecretPrefixes = header.Get("X-Rollcall-Rules"), headerKeys(header, "X-Rollcall-Secret-Prefix")
			return new(Response), nil
		},
	})
	return found, err
}

func parseReadiness(body string) (r Readiness) {
	for line := range strings.SplitSeq(body, "\n") {
		if failure, ok := strings.CutPrefix(line, "[-]"); ok {
			r.Failures = append(r.Failures, failure)
		}
		if warning, ok := strings.CutPrefix(line, "[!]"); ok {
			r.Warnings = append(r.Warnings, warning)
		}
	}
	return r
}
