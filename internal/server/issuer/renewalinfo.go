package issuer

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

// renewalInfo (RFC 9773) sends the request itself, because acmez rejects a window of one second, by which a CA may announce a revocation.
func (r *remote) renewalInfo(ctx context.Context, url string, leaf *x509.Certificate) (advice, error) {
	c := r.newCall(url)
	directory, err := c.client.GetDirectory(ctx)
	if err != nil {
		return advice{}, c.cause(err)
	}
	id, err := acme.ARIUniqueIdentifier(leaf)
	if err != nil || directory.RenewalInfo == "" {
		return advice{}, cmp.Or(err, acme.ErrUnsupported)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(directory.RenewalInfo, "/")+"/"+id, nil)
	if err != nil {
		return advice{}, err
	}
	request.Header.Set("User-Agent", c.client.UserAgent)
	response, err := c.client.HTTPClient.Do(request)
	if err != nil {
		return advice{}, err
	}
	defer response.Body.Close()
	given, err := parseAdvice(response, r.now())
	return given, c.cause(err)
}

func parseAdvice(response *http.Response, now time.Time) (advice, error) {
	var info acme.RenewalInfo
	err := json.NewDecoder(response.Body).Decode(&info)
	window := info.SuggestedWindow
	if err != nil || !info.HasWindow() || !window.End.After(window.Start) {
		return advice{}, fmt.Errorf("the answer (%s) has no valid window", response.Status)
	}
	return advice{window.Start, window.End, now, parsePause(response.Header.Get("Retry-After"), now)}, nil
}
