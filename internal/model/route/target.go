package route

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"rollcall/internal/model/pool"
)

// A Target is one service, or two with shares. The zero value is no service: requests get 503.
//
// Each client has a number from 0 to 99, and goes to First if that is below Share. The services are sorted, so a client stays on a side
// whose share grows, in whatever order the operator names them.
type Target struct {
	First, Second string
	// Share is the percentage of clients that First gets; 100 without a Second.
	Share int
}

// To returns the target with one service.
func To(service string) Target { return Target{First: service, Share: 100} }

var errTarget = errors.New(`expected a service, or two with shares, like "blue=90 green=10"`)

// ParseTarget reads "web" or "blue=90 green=10".
func ParseTarget(text string) (Target, error) {
	words := strings.Fields(strings.ReplaceAll(text, ",", " "))
	if len(words) == 1 && !strings.Contains(words[0], "=") {
		words[0] += "=100"
	}
	if len(words) == 0 || len(words) > 2 {
		return Target{}, errTarget
	}
	var sides []Side
	sum := 0
	for _, word := range words {
		side, err := parseSide(word)
		if err != nil {
			return Target{}, err
		}
		sides, sum = append(sides, side), sum+side.Share
	}
	first, second := sides[0], sides[len(sides)-1]
	switch {
	case sum != 100:
		return Target{}, fmt.Errorf("shares must add up to 100, not %d", sum)
	case len(sides) == 1:
		return To(first.Service), nil
	case first.Service == second.Service:
		return Target{}, fmt.Errorf("service %s is named twice", first.Service)
	case first.Service > second.Service:
		first, second = second, first
	}
	return Target{first.Service, second.Service, first.Share}, nil
}

// A Side is one service of a target, with its percentage of the clients.
type Side struct {
	Service string
	Share   int
}

func parseSide(word string) (Side, error) {
	service, number, hasShare := strings.Cut(word, "=")
	share, err := strconv.ParseUint(strings.TrimSuffix(number, "%"), 10, 8)
	switch {
	case !hasShare:
		return Side{}, errTarget
	case !pool.IsServiceName(service):
		return Side{}, errors.New("invalid service name: it must start with a letter and contain only lower-case letters, digits, '_' and '-'")
	case err != nil || share > 100:
		return Side{}, errors.New("a share must be a whole number from 0 to 100")
	}
	return Side{service, int(share)}, nil
}

// IsSplit reports whether there are two services.
func (t Target) IsSplit() bool { return t.Second != "" }

// Sides yields the services with their shares.
func (t Target) Sides(yield func(Side) bool) {
	if t.First != "" && yield(Side{t.First, t.Share}) && t.IsSplit() {
		yield(Side{t.Second, 100 - t.Share})
	}
}

// ShareOf returns the percentage of the clients that a service gets.
func (t Target) ShareOf(service string) int {
	for side := range t.Sides {
		if side.Service == service {
			return side.Share
		}
	}
	return 0
}

// Among returns the target without the services that are not usable. The other side gets their share.
func (t Target) Among(usable func(service string) bool) Target {
	first, second := t.First != "" && usable(t.First), t.IsSplit() && usable(t.Second)
	switch {
	case first && second:
		return t
	case first:
		return To(t.First)
	case second:
		return To(t.Second)
	}
	return Target{}
}

// String returns what [ParseTarget] reads; empty for the zero value.
func (t Target) String() string {
	if !t.IsSplit() {
		return t.First
	}
	return t.First + "=" + strconv.Itoa(t.Share) + " " + t.Second + "=" + strconv.Itoa(100-t.Share)
}

// MarshalText implements [encoding.TextMarshaler].
func (t Target) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (t *Target) UnmarshalText(text []byte) (err error) {
	if *t = (Target{}); len(text) > 0 {
		*t, err = ParseTarget(string(text))
	}
	return err
}
