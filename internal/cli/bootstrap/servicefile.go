package bootstrap

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"rollcall/internal/register/agent"
)

// forwardedHTTPS is a header of every new HTTP check. Without it, an application that insists on HTTPS answers with a redirect before any
// of its own code runs, and a broken release passes.
const forwardedHTTPS = "X-Forwarded-Proto: https"

// A serviceFile has the settings of a file in register.d that a join needs to check a service as the agent does.
type serviceFile struct {
	Value        string     `yaml:"value"`
	Interface    string     `yaml:"interface"`
	Check        string     `yaml:"check"`
	CheckHost    string     `yaml:"check_host"`
	CheckHeaders stringList `yaml:"check_header"`
}

func parseServiceFile(content string) (serviceFile, error) {
	var f serviceFile
	err := yaml.Unmarshal([]byte(content), &f)
	return f, err
}

// A stringList is a YAML list or a single value.
type stringList []string

func (l *stringList) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		*l = stringList{node.Value}
		return nil
	}
	return node.Decode((*[]string)(l))
}

// mergeHeaders returns the present headers without those that the flags name, followed by the flags that have a value.
func mergeHeaders(present, flags []string) ([]string, error) {
	kept := slices.Clone(present)
	var added []string
	for _, line := range flags {
		name, value, err := agent.ParseHeader(line)
		if err != nil {
			return nil, err
		}
		kept = slices.DeleteFunc(kept, func(other string) bool { return isHeader(other, name) })
		if value != "" {
			added = append(added, line)
		}
	}
	return append(kept, added...), nil
}

// isHeader reports whether a line such as "Accept: text/html" has a name.
func isHeader(line, name string) bool {
	own, _, _ := strings.Cut(line, ":")
	return strings.EqualFold(own, name)
}

// hostSetting returns the line for the Host header of a check, and nothing for the default.
func hostSetting(host string) string {
	if host == "" {
		return ""
	}
	return setting("check_host", host)
}

// withRequestSettings returns the content of a file with the Host and the other headers of a check, or false if it cannot.
func withRequestSettings(content string, check agent.Check) (string, bool) {
	old, _ := parseServiceFile(content) // An invalid file is an error only if it has to change.
	changed := content
	if old.CheckHost != check.Host {
		changed = replaceSetting(changed, "check_host", hostSetting(check.Host))
	}
	if !slices.Equal(old.CheckHeaders, check.Headers) {
		changed = replaceSetting(changed, "check_header", list("check_header", check.Headers))
	}
	result, err := parseServiceFile(changed)
	if err != nil && changed != content {
		return "", false
	}
	return changed, result.CheckHost == check.Host && slices.Equal(result.CheckHeaders, check.Headers)
}

// replaceSetting replaces a top-level key and the lines of its value, or appends the line if the key is missing.
func replaceSetting(content, key, line string) string {
	content = strings.TrimSuffix(content, "\n") + "\n"
	lines := regexp.MustCompile(`(?m)^` + key + `:.*\n([ -].*\n)*`)
	if !lines.MatchString(content) {
		return content + line
	}
	return lines.ReplaceAllLiteralString(content, line)
}
