package setting

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"rollcall/internal/base/text"
)

// A Check is a load balancer's own health check. Its text is a path with options, such as "/health host=shop.example status=200".
type Check struct {
	Path string
	// Host is the Host header; empty for none.
	Host string
	// Status is a good answer, such as "200" or "200-299"; empty for [DefaultStatuses].
	Status string
}

// DefaultStatuses pass a check that names none.
const DefaultStatuses = "200-399"

const maxCheckLen = 512

var errCheck = errors.New(`must be none, or a path with optional host and status, such as "/health host=shop.example status=200"`)

// ParseCheck reads a value of [HTTPCheck] other than [None].
func ParseCheck(value string) (Check, error) {
	words := strings.Fields(value)
	if len(words) == 0 || len(value) > maxCheckLen || !IsPath(words[0]) {
		return Check{}, errCheck
	}
	c := Check{Path: words[0]}
	for _, word := range words[1:] {
		option, argument, _ := strings.Cut(word, "=")
		switch {
		case option == "host" && c.Host == "" && IsHost(argument):
			c.Host = argument
		case option == "status" && c.Status == "" && argument != "":
			c.Status = argument
		default:
			return Check{}, errCheck
		}
	}
	if from, _ := c.StatusRange(); from == 0 {
		return Check{}, errCheck
	}
	return c, nil
}

// String returns the canonical text.
func (c Check) String() string {
	text := c.Path
	if c.Host != "" {
		text += " host=" + c.Host
	}
	from, to := c.StatusRange()
	statuses := fmt.Sprintf("%d-%d", from, to)
	if from == to {
		statuses = strconv.Itoa(from)
	}
	if statuses != DefaultStatuses {
		text += " status=" + statuses
	}
	return text
}

// StatusRange returns the lowest and the highest status of a good answer, or zeros if Status is invalid.
func (c Check) StatusRange() (from, to int) {
	first, last, isRange := strings.Cut(cmp.Or(c.Status, DefaultStatuses), "-")
	if !isRange {
		last = first
	}
	from, fromErr := strconv.Atoi(first)
	to, toErr := strconv.Atoi(last)
	if fromErr != nil || toErr != nil || from < 100 || from > to || to > 599 {
		return 0, 0
	}
	return from, to
}

// IsPath reports whether s is a URL path that needs no quotes in a load balancer's file.
func IsPath(s string) bool {
	return strings.HasPrefix(s, "/") && text.ConsistsOf(s, "/._~%?=&+,:@!*()-")
}

// IsHost reports whether s is a host name that needs no quotes in a load balancer's file.
func IsHost(s string) bool { return s != "" && text.ConsistsOf(s[:1], "") && text.ConsistsOf(s, ".:-") }
