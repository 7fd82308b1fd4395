package nginxconf

import (
	"regexp"
	"strconv"
	"time"
)

var (
	timePart  = regexp.MustCompile(`(\d+)(ms|[smhdw]|)`)
	timeUnits = map[string]time.Duration{
		"ms": time.Millisecond, "": time.Second, "s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour, "w": 168 * time.Hour,
	}
)

// Timeout reads one that nginx has accepted, such as 90, 1d or "1h 30m".
func Timeout(text string) (sum time.Duration) {
	for _, part := range timePart.FindAllStringSubmatch(text, -1) {
		count, _ := strconv.Atoi(part[1]) // It has only digits.
		sum += time.Duration(count) * timeUnits[part[2]]
	}
	return sum
}
