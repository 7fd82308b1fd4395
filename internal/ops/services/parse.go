package services

import (
	"fmt"
	"strings"

	"rollcall/internal/base/spelling"
	"rollcall/internal/model/setting"
)

// meant has the flag for words that other products use.
var meant = map[string]string{
	"sticky ip":          "--balance source",
	"sticky source":      "--balance source",
	"sticky true":        "--sticky cookie",
	"sticky on":          "--sticky cookie",
	"sticky false":       "--sticky none",
	"sticky off":         "--sticky none",
	"protocol grpc":      "--protocol h2c",
	"protocol h2":        "--protocol h2c",
	"protocol http2":     "--protocol h2c",
	"protocol websocket": "--protocol http1",
	"balance ip":         "--balance source",
	"balance ip_hash":    "--balance source",
	"retry-on 503":       "--retry-on unavailable",
}

// ParseFlag returns the canonical value of a setting's flag. Its error says what was probably meant.
func ParseFlag(service string, name setting.Name, value string) (string, error) {
	canonical, err := name.Parse(value)
	if err == nil {
		return canonical, nil
	}
	return "", fmt.Errorf("--%s %q: %w%s", name, value, err, hint(service, name, value))
}

func hint(service string, name setting.Name, value string) string {
	if value == "" || value == setting.Unset {
		return fmt.Sprintf(`; to remove the setting, run "registry service unset %s %s"`, service, name)
	}
	lower := strings.ToLower(value)
	if flag := meant[string(name)+" "+lower]; flag != "" {
		return "; did you mean " + flag + "?"
	}
	// A bare number is not taken for seconds, because it may be copied from haproxy.cfg, where it is milliseconds.
	for _, guess := range []string{value + "s", spelling.Nearest(name.Choices(), lower)} {
		if _, err := name.Parse(guess); err == nil {
			return fmt.Sprintf("; did you mean --%s %s?", name, guess)
		}
	}
	return ""
}

// Names returns those of all settings.
func Names() []string {
	names := make([]string, len(setting.Names))
	for i, name := range setting.Names {
		names[i] = string(name)
	}
	return names
}
