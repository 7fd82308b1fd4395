package inventory

import (
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/pki"
)

// A Token is the record of a join token, or of an API token if its role is not that of a machine.
type Token struct {
	ID   string   `json:"id"`
	Role pki.Role `json:"role"`
	// Services are those that a host may join.
	Services    []string  `json:"services,omitempty"`
	Reusable    bool      `json:"reusable"`
	Description string    `json:"description,omitempty"`
	Created     time.Time `json:"created"`
	Expires     time.Time `json:"expires"`
	// Hash is the SHA-256 of the secret. The secret itself is stored nowhere.
	Hash string `json:"hash,omitempty"`
}

// InitDescription marks the tokens of "registry init". They are meant to expire.
const InitDescription = "registry init"

// maxNotice is how long before its expiry a token gets a warning at most.
const maxNotice = 14 * 24 * time.Hour

// Expiring returns the reusable tokens that are about to expire or have just expired, unless a later one can take their place. A launch
// template or a scrape job that has such a token stops working.
func Expiring(tokens []Token, now time.Time) (found []Token) {
	successors := indexSuccessors(tokens)
	for _, t := range tokens {
		if t.isExpiring(now) && !slices.ContainsFunc(successors.candidates(t), t.isSucceededBy) {
			found = append(found, t)
		}
	}
	return found
}

// isExpiring reports whether the expiry is within a fifth of the token's lifetime. An API token for a day or less is for one job.
func (t Token) isExpiring(now time.Time) bool {
	lifetime := t.Expires.Sub(t.Created)
	isKept := t.Reusable && t.Description != InitDescription && (t.Role.IsMachine() || lifetime > 24*time.Hour)
	return isKept && t.Expires.Sub(now).Abs() < min(lifetime/5, maxNotice)
}

// isSucceededBy reports whether another token was created to replace this one. One from the first half of its life has another user.
func (t Token) isSucceededBy(next Token) bool {
	lacks := func(service string) bool { return !slices.Contains(next.Services, service) }
	return next.Reusable && next.Role == t.Role && next.Description == t.Description && !slices.ContainsFunc(t.Services, lacks) &&
		next.Expires.After(t.Expires) && next.Created.Sub(t.Created) > t.Expires.Sub(next.Created)
}

// A purpose is what a token shares with its successor.
type purpose struct {
	role        pki.Role
	description string
	services    string
}

func (t Token) purposeFor(services ...string) purpose {
	return purpose{role: t.Role, description: t.Description, services: strings.Join(services, ",")}
}

// A successorIndex lists the tokens that may replace others, under each of their services and under none.
type successorIndex map[purpose][]Token

// indexSuccessors leaves out a token if a newer one for the same services lasts at least as long: that one replaces whatever it would.
func indexSuccessors(tokens []Token) successorIndex {
	newestFirst := slices.DeleteFunc(slices.Clone(tokens), func(t Token) bool { return !t.Reusable })
	slices.SortFunc(newestFirst, func(a, b Token) int { return b.Created.Compare(a.Created) })
	index := successorIndex{}
	latestExpiry := map[purpose]time.Time{}
	outlastsNewer := func(t Token, p purpose) bool {
		if !t.Expires.After(latestExpiry[p]) {
			return false
		}
		latestExpiry[p] = t.Expires
		return true
	}
	for _, t := range newestFirst {
		if outlastsNewer(t, t.purposeFor()) {
			index.add(t.purposeFor(), t)
		}
		if len(t.Services) > 0 && outlastsNewer(t, t.purposeFor(t.Services...)) {
			for _, service := range t.Services {
				index.add(t.purposeFor(service), t)
			}
		}
	}
	return index
}

func (index successorIndex) add(p purpose, t Token) { index[p] = append(index[p], t) }

// candidates returns the tokens for the rarest service of t. A successor covers all its services, so it is among them.
func (index successorIndex) candidates(t Token) []Token {
	fewest := index[t.purposeFor()]
	for i, service := range t.Services {
		listed := index[t.purposeFor(service)]
		if i == 0 || len(listed) < len(fewest) {
			fewest = listed
		}
	}
	return fewest
}
