package client

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
)

// A Fate says what has become of a change that a node does not show.
type Fate struct {
	// Removal is the version of a later deletion or expiry; empty for none.
	Removal string
	// IsReplaced is true if the node misses no peer, has received the change, and has nothing as new. It has forgotten a removal.
	IsReplaced bool
	// IsUnknown is true if the node may have forgotten a removal, and cannot tell. One that has always run alone keeps none.
	IsUnknown bool
}

// maxFatesQuery is the length at which a request takes no further key. Proxies often refuse more than 8 KiB.
const maxFatesQuery = 4 << 10

// Fates asks what has become of some changes, given as versions by their keys. The result is empty with etcd or an older node.
func (c *Client) Fates(ctx context.Context, versions map[string]string) (map[string]Fate, error) {
	all := map[string]Fate{}
	for _, query := range fatesQueries(versions) {
		some, err := c.fates(ctx, query)
		if err != nil || some == nil {
			return nil, err
		}
		maps.Copy(all, some)
	}
	return all, nil
}

func fatesQueries(versions map[string]string) (queries []url.Values) {
	size := maxFatesQuery
	for key, version := range versions {
		if size >= maxFatesQuery {
			queries = append(queries, url.Values{})
			size = 0
		}
		queries[len(queries)-1].Set(key, version)
		size += len(url.QueryEscape(key)) + len(version)
	}
	return queries
}

// fates returns nil if the server refuses the request.
func (c *Client) fates(ctx context.Context, query url.Values) (map[string]Fate, error) {
	resp, err := c.do(ctx, request{method: http.MethodGet, path: "/v1/fates", query: query, repeatable: true, decode: decodeOwn})
	if isRefusal(err) {
		return nil, nil //nolint:nilnil // The server does not say.
	}
	if err != nil {
		return nil, err
	}
	var answers map[string]struct{ Fate, Removal string }
	if err := json.Unmarshal(resp.Raw, &answers); err != nil {
		return nil, err
	}
	fates := make(map[string]Fate, len(answers))
	for key, a := range answers {
		if a.Fate == "replaced" && resp.Outdated != 0 { // What has replaced the change may still be on its way.
			a.Fate = "unknown"
		}
		fates[key] = Fate{Removal: a.Removal, IsReplaced: a.Fate == "replaced", IsUnknown: a.Fate == "unknown"}
	}
	return fates, nil
}
