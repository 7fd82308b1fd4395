package settings

import (
	"strings"

	"github.com/spf13/pflag"

	"rollcall/internal/base/text"
)

// DecimalIntegers makes each integer flag read 0443 as 443, and not as an octal number.
func DecimalIntegers(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		kind := strings.TrimRight(f.Value.Type(), "0123456789")
		if _, done := f.Value.(decimalValue); !done && (kind == "int" || kind == "uint") {
			f.Value = decimalValue{f.Value}
		}
	})
}

type decimalValue struct{ pflag.Value }

func (d decimalValue) Set(number string) error { return d.Value.Set(text.Decimal(number)) }
