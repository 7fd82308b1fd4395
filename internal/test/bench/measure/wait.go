package measure

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/base/sleep"
)

// Pause waits, unless ctx ends first.
func Pause(ctx context.Context, d time.Duration) error {
	if !sleep.For(ctx, d) {
		return context.Cause(ctx)
	}
	return nil
}

// Until asks again and again until done has no error, and fails with the latest one after limit.
func Until(ctx context.Context, every, limit time.Duration, what string, done func() error) error {
	for deadline := time.Now().Add(limit); ; {
		err := done()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: not within %s: %w", what, limit, err)
		}
		if err := Pause(ctx, every); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
}

// During returns by how much some counters grow during some work.
func During(work func() error, counters ...func() (float64, error)) ([]float64, error) {
	grown := make([]float64, len(counters))
	read := func(sign float64) error {
		for i, counter := range counters {
			v, err := counter()
			if err != nil {
				return err
			}
			grown[i] += sign * v
		}
		return nil
	}
	if err := read(-1); err != nil {
		return grown, err
	}
	if err := work(); err != nil {
		return grown, err
	}
	return grown, read(1)
}

// Get returns the body of a URL. Any status but 200 is an error.
func Get(ctx context.Context, client *http.Client, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return "", err
	}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }() // It has been read.
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s: %.200s", url, resp.Status, body)
	}
	return string(body), err
}

// Metric adds up the series of a metric in what a server answers to /metrics. A name with an open brace, as `name{a="b"`,
// picks those that begin so.
func Metric(text, name string) (float64, error) {
	var sum float64
	found := false
	for line := range strings.Lines(text) {
		rest, ok := strings.CutPrefix(strings.TrimSpace(line), name)
		if !ok || strings.IndexAny(rest, " {,}") != 0 {
			continue // another metric, whose name begins the same
		}
		v, err := strconv.ParseFloat(rest[strings.LastIndexByte(rest, ' ')+1:], 64)
		if err != nil {
			return 0, fmt.Errorf("parse metric %s: %w", name, err)
		}
		sum, found = sum+v, true
	}
	if !found {
		return 0, fmt.Errorf("there is no metric %s", name)
	}
	return sum, nil
}
