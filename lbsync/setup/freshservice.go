package setup

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/internal/procs"
)

// usualServiceFile has the variables of Debian's haproxy.service.
const usualServiceFile = "/etc/default/haproxy"

// The variables with HAProxy's further arguments.
const (
	debianOptions = "EXTRAOPTS"
	redHatOptions = "OPTIONS"
)

// An haproxyService is how the service of Debian or Red Hat starts HAProxy.
type haproxyService struct {
	// file has the service's variables. It is nil if the service does not start this HAProxy.
	file *ownFile
	// variable is debianOptions or redHatOptions.
	variable string
	// options is its value. inFile is that value if the file sets it, and quote surrounds it there.
	options, inFile, quote string
	running                launch.Launch
}

// assignment matches a variable of the service. Later ones win.
var assignment = regexp.MustCompile(`(?m)^[ \t]*(CONFIG|EXTRAOPTS|OPTIONS)=(["']?)(.*)$`)

// readService returns the service of the HAProxy that loads config. An empty path is Debian's. The service loads usual unless its file
// sets CONFIG.
func readService(path, config, usual string) (s haproxyService, err error) {
	servicePath, variable := findServiceFile(cmp.Or(path, usualServiceFile))
	s = haproxyService{variable: variable, options: "-S " + masterSocket, quote: `"`} // As in Debian's unit.
	if l, ok := launch.Of(config); ok && slices.Contains(l.Configs, config) {
		s.running = l
		if values, _ := l.Variables("$" + variable); len(values) > 0 { // A drop-in may set it.
			s.options = strings.TrimPrefix(values[0], variable+"=")
		}
	}
	file, err := readOptional(servicePath)
	if err != nil {
		return s, err
	}
	loaded, fromFile := usual, s
	for _, found := range assignment.FindAllStringSubmatch(strings.ReplaceAll(file.text, "\\\n", ""), -1) {
		value := strings.TrimSpace(found[3])
		if end := strings.LastIndex(value, found[2]); end >= 0 { // A comment may follow the closing quote.
			value = value[:end]
		}
		switch found[1] {
		case "CONFIG":
			loaded = value
		case variable:
			fromFile.options, fromFile.inFile, fromFile.quote = value, value, cmp.Or(found[2], `"`)
		}
	}
	if loaded != config || path == "" && file.text == "" && !isDebian("/etc") {
		return s, nil
	}
	fromFile.file = file
	return fromFile, nil
}

// findServiceFile returns the file and the variable that the service reads, given the path that Debian's file would have.
func findServiceFile(debian string) (path, variable string) {
	etc, isUsual := strings.CutSuffix(debian, "/default/haproxy")
	redHat := filepath.Join(etc, "sysconfig/haproxy")
	if _, err := os.Stat(redHat); isUsual && err == nil && !isDebian(etc) {
		return redHat, redHatOptions
	}
	return debian, debianOptions
}

func isDebian(etc string) bool {
	_, err := os.Stat(filepath.Join(etc, "debian_version"))
	return err == nil
}

func (s haproxyService) args() []string { return strings.Fields(s.options) }

// missing returns what HAProxy's arguments lack for a master socket and for further configuration files.
func (s haproxyService) missing(args []string, paths ...string) (more []string) {
	if len(procs.FlagValues(args, "-S")) == 0 {
		more = append(more, "-S", masterSocket)
	}
	if s.variable == redHatOptions && !slices.Contains(args, "-W") {
		more = append(more, "-W") // The unit's check lacks it, and -S needs it.
	}
	for _, path := range paths {
		if !slices.Contains(args, path) {
			more = append(more, "-f", path)
		}
	}
	return more
}

// loading returns the service with a master socket and with further configuration files.
func (s haproxyService) loading(paths ...string) haproxyService {
	if more := s.missing(s.args(), paths...); more != nil {
		s.options = strings.TrimSpace(s.options + " " + strings.Join(more, " "))
	}
	return s
}

// changedFile appends the options to the service's file, and returns that. It returns nothing if the file has them.
func (s haproxyService) changedFile() []File {
	if s.file == nil || s.options == s.inFile {
		return nil
	}
	s.file.appendText("\n# Added by Rollcall: load the frontend and lbsync's backends. This overrides any " + s.variable + " above.\n" +
		s.variable + "=" + s.quote + s.options + s.quote + "\n")
	return []File{{s.file.path, []byte(s.file.changed()), s.file.mode}}
}
