package setup

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/haproxy/launch"
)

// usualServiceFile has the variables of Debian's haproxy.service.
const usualServiceFile = "/etc/default/haproxy"

// An haproxyService is how Debian's service starts HAProxy.
type haproxyService struct {
	// file has the service's variables. It is nil if the service does not start this HAProxy.
	file *ownFile
	// options is the value of EXTRAOPTS. inFile is that value if the file sets it, and quote surrounds it there.
	options, inFile, quote string
	running                launch.Launch
}

// assignment matches a variable of the service. Later ones win.
var assignment = regexp.MustCompile(`(?m)^[ \t]*(CONFIG|EXTRAOPTS)=(["']?)(.*)$`)

// readService returns the service of the HAProxy that loads config. An empty path is Debian's.
func readService(path, config string) (s haproxyService, err error) {
	s = haproxyService{options: "-S " + masterSocket, quote: `"`} // As in the service's unit.
	if l, ok := launch.Of(config); ok && slices.Contains(l.Configs, config) {
		s.running = l
		if values, _ := l.Variables("$EXTRAOPTS"); len(values) > 0 { // A drop-in may set it.
			s.options = strings.TrimPrefix(values[0], "EXTRAOPTS=")
		}
	}
	file, err := readOptional(cmp.Or(path, usualServiceFile))
	if err != nil {
		return s, err
	}
	loaded, fromFile := config, s
	if path == "" {
		loaded = haproxyFile
	}
	for _, found := range assignment.FindAllStringSubmatch(strings.ReplaceAll(file.text, "\\\n", ""), -1) {
		value := strings.TrimSuffix(strings.TrimSpace(found[3]), found[2])
		if found[1] == "CONFIG" {
			loaded = value
		} else {
			fromFile.options, fromFile.inFile, fromFile.quote = value, value, cmp.Or(found[2], `"`)
		}
	}
	if loaded != config || path == "" && file.text == "" && !isDebian() {
		return s, nil
	}
	fromFile.file = file
	return fromFile, nil
}

func isDebian() bool {
	_, err := os.Stat("/etc/debian_version")
	return err == nil
}

func (s haproxyService) args() []string { return strings.Fields(s.options) }

// loading returns the service with a master socket and with further configuration files.
func (s haproxyService) loading(paths ...string) haproxyService {
	if len(valuesOf(s.args(), "-S")) == 0 {
		s.options = strings.TrimSpace(s.options + " -S " + masterSocket)
	}
	for _, path := range paths {
		if !slices.Contains(s.args(), path) {
			s.options += " -f " + path
		}
	}
	return s
}

// changedFile returns the service's file with the options appended, or nothing if it has them.
func (s haproxyService) changedFile() []File {
	if s.file == nil || s.options == s.inFile {
		return nil
	}
	text := s.file.text
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	text += "\n# Added by Rollcall: load the frontend and lbsync's backends. This overrides any EXTRAOPTS above.\n" +
		"EXTRAOPTS=" + s.quote + s.options + s.quote + "\n"
	return []File{{s.file.path, []byte(text), s.file.mode}}
}
