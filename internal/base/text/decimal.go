package text

import "regexp"

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d[\d_]*)$`)

// Decimal returns an integer without the leading zeros that make it octal in Go and YAML. It returns any other text unchanged.
func Decimal(number string) string { return leadingZeros.ReplaceAllString(number, "$1$2") }
