package feed

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	"rollcall/internal/model/pool"
)

// encode returns v as JSON with a final line feed. Members of maps are sorted.
func encode(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("feed: failed to encode pools: " + err.Error())
	}
	return append(text, '\n')
}

// hash names a text: 16 hexadecimal digits.
func hash(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// byName returns the pools in the order of their names.
func byName(pools []pool.Pool) []pool.Pool {
	return slices.SortedFunc(slices.Values(pools), func(a, b pool.Pool) int { return cmp.Compare(a.Name, b.Name) })
}
