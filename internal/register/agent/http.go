package agent

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// httpProbe wants a status from 200 to 399. It opens a new connection each time, as a new client would, and takes any certificate: those
// of a service are rarely for localhost.
func httpProbe(target, host string) probe {
	name := (&url.URL{Host: host}).Hostname()
	client := &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{ServerName: name, InsecureSkipVerify: true}}, //nolint:gosec // See above.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, http.NoBody)
		if err != nil {
			return err
		}
		req.Host = host
		req.Header.Set("User-Agent", "rollcall-check")
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		answer := answerError(strings.TrimSpace(fmt.Sprintf("HTTP status %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))))
		if host == "" && (resp.StatusCode == http.StatusBadRequest || resp.StatusCode == http.StatusForbidden) { // as Django and Rails answer
			return answer + " (if the service expects a specific Host header, set it with --check-host)"
		}
		if resp.StatusCode == http.StatusTooManyRequests {
			return rateLimitError{hasRetryAfter: resp.Header.Get("Retry-After") != ""}
		}
		if resp.StatusCode >= 400 {
			return answer
		}
		return nil
	}
}
