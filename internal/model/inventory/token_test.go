package inventory

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"rollcall/internal/model/pki"
)

const day = 24 * time.Hour

// expiringTokens returns tokens that all expire soon. The function gives each its services.
func expiringTokens(count int, now time.Time, services func(i int) []string) []Token {
	tokens := make([]Token, count)
	for i := range tokens {
		created := now.Add(-360*day + time.Duration(i)*time.Second)
		tokens[i] = Token{Role: pki.Host, Reusable: true, Services: services(i), Created: created, Expires: created.Add(365 * day)}
	}
	return tokens
}

var fleets = map[string]func(i int) []string{
	"one service":      func(int) []string { return []string{"web"} },
	"a service each":   func(i int) []string { return []string{"web", strconv.Itoa(i)} },
	"without services": func(int) []string { return nil },
}

func TestTokenIsComparedWithFewOthers(t *testing.T) {
	for name, services := range fleets {
		tokens := expiringTokens(5000, time.Now(), services)
		index := indexSuccessors(tokens)
		for _, token := range tokens {
			if count := len(index.candidates(token)); count != 1 {
				t.Fatalf("%s: a token is compared with %d others", name, count)
			}
		}
	}
}

func TestExpiringAgreesWithComparingAllPairs(t *testing.T) {
	now := time.Now()
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		tokens := make([]Token, 30)
		for i := range tokens {
			tokens[i] = Token{
				ID:          strconv.Itoa(i),
				Role:        []pki.Role{pki.Host, pki.Deployer}[random.IntN(2)],
				Description: []string{"", "ci"}[random.IntN(2)],
				Services:    [][]string{nil, {"a"}, {"b"}, {"a", "b"}, {"b", "a", "c"}}[random.IntN(5)],
				Reusable:    random.IntN(5) > 0,
				Created:     now.Add(-time.Duration(random.IntN(10)) * 10 * day),
				Expires:     now.Add(time.Duration(random.IntN(20)-5) * day),
			}
		}
		want := slices.DeleteFunc(slices.Clone(tokens), func(t Token) bool {
			return !t.isExpiring(now) || slices.ContainsFunc(tokens, t.isSucceededBy)
		})
		got := Expiring(tokens, now)
		if !slices.EqualFunc(got, want, func(a, b Token) bool { return a.ID == b.ID }) {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	}
}

func BenchmarkExpiring(b *testing.B) {
	now := time.Now()
	for name, services := range fleets {
		for _, count := range []int{500, 5000} {
			tokens := expiringTokens(count, now, services)
			b.Run(fmt.Sprint(name, "/", count), func(b *testing.B) {
				for b.Loop() {
					Expiring(tokens, now)
				}
			})
		}
	}
}
