package setup

import (
	"strings"

	"rollcall/internal/base/text"
	"rollcall/lbsync/internal/nginxconf"
)

const (
	// combinedFormat is nginx's default, which Debian uses.
	combinedFormat = `$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent "$http_referer" "$http_user_agent"`
	// mainFormat is what the packages from Red Hat and nginx.org use.
	mainFormat = combinedFormat + ` "$http_x_forwarded_for"`
)

// An accessLog is a file with the format of its lines.
type accessLog struct {
	Path, Format string
}

// packagedLog returns the access log of an http block, to which a new frontend adds the host that has answered. It returns nil if the
// operator has chosen another format, options or several logs, or has turned the log off.
func packagedLog(http *nginxconf.Directive) *accessLog {
	logs := http.Find("access_log")
	if len(logs) != 1 || len(logs[0].Words) < 2 {
		return nil
	}
	path := logs[0].Words[1]
	if path == "off" || !text.ConsistsOf(path, "/._-") {
		return nil
	}
	formats := map[string]string{"": combinedFormat, "combined": combinedFormat}
	for _, d := range http.Find("log_format") {
		if len(d.Words) > 2 {
			formats[d.Words[1]] = joinQuoted(d.Written[2:])
		}
	}
	format := formats[strings.Join(logs[0].Words[2:], " ")]
	isNameTaken := formats["rollcall"] != ""
	if isNameTaken || format != combinedFormat && format != mainFormat {
		return nil
	}
	return &accessLog{Path: path, Format: format}
}

// joinQuoted returns the text of strings that stand in single quotes, as a package writes a format.
func joinQuoted(written []string) string {
	return strings.ReplaceAll(strings.Join(written, ""), "'", "")
}
