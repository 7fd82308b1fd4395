package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/net/http/httpguts"

	"rollcall/internal/base/httpprobe"
)

// IsHTTP reports whether the target is an http or https URL.
func (c *Check) IsHTTP() bool {
	return strings.HasPrefix(c.Target, "http://") || strings.HasPrefix(c.Target, "https://")
}

// ValidateHost returns an error if a value cannot be the Host header of a check.
func ValidateHost(host string) error {
	if !httpguts.ValidHostHeader(host) {
		return errors.New("must be a host name, such as shop.example.com")
	}
	return nil
}

// ParseHeader splits "Name: value", and returns the name in its canonical form. An error does not quote the line, which may have a secret.
func ParseHeader(line string) (name, value string, err error) {
	name, value, hasColon := strings.Cut(line, ":")
	if !hasColon || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
		return "", "", errors.New(`--check-header: must be a name and a value, such as "X-Forwarded-Proto: https"`)
	}
	return http.CanonicalHeaderKey(name), strings.TrimSpace(value), nil
}

// header returns the headers that the settings add to an HTTP check.
func (c *Check) header() (http.Header, error) {
	header := http.Header{}
	for _, line := range c.Headers {
		name, value, err := ParseHeader(line)
		if err != nil {
			return nil, err
		}
		if name == "Host" {
			return nil, fmt.Errorf("--check-header: set the Host header with %s", c.hostSetting())
		}
		if value != "" {
			header.Add(name, value)
		}
	}
	return header, nil
}

func (c *Check) hostSetting() string { return cmp.Or(c.HostSetting, "--check-host") }

// request returns the request of an HTTP check.
func (c *Check) request(ctx context.Context) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Target, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Host = cmp.Or(c.Host, c.defaultHost)
	req.Header, err = c.header()
	if err != nil {
		return nil, err
	}
	if req.UserAgent() == "" {
		req.Header.Set("User-Agent", "rollcall-check")
	}
	return req, nil
}

// httpProbe wants a status from 200 to 399. It opens a new connection each time, as a new client would, and takes any certificate: those
// of a service are rarely for localhost.
func httpProbe(c *Check) probe {
	name := (&url.URL{Host: cmp.Or(c.Host, c.defaultHost)}).Hostname()
	client := &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{ServerName: name, InsecureSkipVerify: true}}, //nolint:gosec // See above.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	prober := &httpprobe.Client{Send: client.Do}
	return func(ctx context.Context) error {
		req, err := c.request(ctx)
		if err != nil {
			return err
		}
		resp, err := prober.Do(req)
		if err != nil {
			return err
		}
		if c.waitsForBody {
			<-resp.Done
		}
		if c.OnResponse != nil {
			c.OnResponse(resp)
		}
		return c.judge(resp)
	}
}

// judge returns why a response fails the check, or nil.
func (c *Check) judge(resp httpprobe.Response) error {
	answer := answerError(strings.TrimSpace(fmt.Sprintf("HTTP status %d %s", resp.Status, http.StatusText(resp.Status))))
	if c.Host == "" && (resp.Status == http.StatusBadRequest || resp.Status == http.StatusForbidden) { // as Django and Rails answer
		return answer + answerError(" (if the service expects a specific Host header, set it with "+c.hostSetting()+")")
	}
	if resp.Status == http.StatusTooManyRequests {
		return newRateLimitError(resp.Header.Get("Retry-After"))
	}
	if resp.Status >= 400 {
		return answer
	}
	return nil
}
