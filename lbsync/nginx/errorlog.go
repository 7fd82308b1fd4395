package nginx

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/procs"
)

const (
	// defaultMain and defaultErrorLog are where Debian's and nginx.org's packages have them.
	defaultMain     = "/etc/nginx/nginx.conf"
	defaultErrorLog = "/var/log/nginx/error.log"
	// logLimit is how many bytes are read from the end of the log.
	logLimit = 64 << 10
	// quoteLimit is how many of the latest lines an error quotes.
	quoteLimit = 5
)

// logLineForm is "2026/11/25 10:43:21 [emerg] 123#123: text".
var logLineForm = regexp.MustCompile(`^\S+ \S+ (\[(?:emerg|alert|crit|error)\]) (\d+)#\d+: (.*)$`)

// An errorLog has the lines that nginx writes into its error log after openErrorLog. The zero value has no lines.
type errorLog struct {
	path string
	from int64
}

// openErrorLog finds the log through the main configuration file and starts at its present end. If the log is not
// readable, the result has no lines.
func openErrorLog(main, prefix string) errorLog {
	c := nginxconf.ReadSome(main, func(path string) bool { return path == main })
	if len(c.Files) == 0 {
		return errorLog{}
	}
	path := errorLogPath(c)
	if !filepath.IsAbs(path) && prefix != "" {
		path = filepath.Join(prefix, path)
	}
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return errorLog{}
	}
	return errorLog{path: path, from: info.Size()}
}

// errorLogPath returns the path in the main block of a configuration, or the default one. Inside http and stream, error_log has another
// meaning.
func errorLogPath(c *nginxconf.Config) string {
	if found := c.Main.Find("error_log"); len(found) > 0 && len(found[0].Words) > 1 {
		return found[0].Words[1]
	}
	return defaultErrorLog
}

// newErrors returns the level and text of the new errors without duplicates. It returns only those of the given
// processes, or of all processes if none are given.
func (l errorLog) newErrors(pids []int) []string {
	text, err := l.read()
	if err != nil {
		return nil
	}
	var all []string
	for line := range strings.Lines(text) {
		found := logLineForm.FindStringSubmatch(strings.TrimRight(line, "\n"))
		if found == nil {
			continue
		}
		pid, err := strconv.Atoi(found[2])
		if err != nil || len(pids) > 0 && !slices.Contains(pids, pid) {
			continue
		}
		if words := found[1] + " " + found[3]; !slices.Contains(all, words) {
			all = append(all, words)
		}
	}
	return all[max(0, len(all)-quoteLimit):]
}

// read returns the new text in the log. If the log is shorter than before, it is a new file.
func (l errorLog) read() (text string, err error) {
	if l.path == "" {
		return "", nil
	}
	file, err := os.Open(l.path)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil {
		return "", err
	}
	from := l.from
	if info.Size() < from {
		from = 0
	}
	from = max(from, info.Size()-logLimit)
	raw, err := io.ReadAll(io.NewSectionReader(file, from, logLimit))
	return strings.ToValidUTF8(string(raw), "?"), err
}

// flagValue returns what follows a flag in the first command that has it, or "".
func flagValue(flag string, commands ...config.Command) string {
	for _, c := range commands {
		if values := procs.FlagValues(c, flag); len(values) > 0 && !c.HasFile() {
			return values[0]
		}
	}
	return ""
}
