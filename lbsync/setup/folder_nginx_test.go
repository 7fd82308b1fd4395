package setup_test

import (
	"fmt"
	"hash/fnv"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// addressFor returns an address in place of a name that is unknown here. Nothing connects to it.
func addressFor(name string) string {
	h := fnv.New32()
	_, _ = h.Write([]byte(name)) // A hash never fails.
	sum := h.Sum32()
	return fmt.Sprintf("10.%d.%d.%d", 1+sum%200, sum>>8%250, 1+sum>>16%250)
}

var (
	nginxFault   = regexp.MustCompile(`\[emerg\] [^\n]* in (\S+):(\d+)\n`)
	lostVariable = regexp.MustCompile(`unknown "(\w+)" variable`)
	lostZone     = regexp.MustCompile(`zone "(\w+)" is unknown|zero size shared memory zone "(\w+)"`)
	lostHost     = regexp.MustCompile(`host not found in (?:upstream|resolver) "([^":]+)`)
)

// prepareNginx takes out of a file what nginx refuses on this machine, until it accepts the rest.
func prepareNginx(t *testing.T, main, path, text string) (valid bool) {
	t.Helper()
	text = regexp.MustCompile(`(?m)^(\s*listen\s[^;\n]*?)\s(?:ssl|quic)\b`).ReplaceAllString(text, "$1")
	text = regexp.MustCompile(`(?m)^(\s*)(?:ssl\w*|error_log|access_log|pid|user|load_module)\s[^;{}]*;`).ReplaceAllString(text, "$1")
	text = regexp.MustCompile(`\w+_by_lua\s+'[^']*';|\b(?:resolve|reuseport)\b`).ReplaceAllString(text, "")
	var out []byte
	for range 300 {
		write(t, path, text)
		var err error
		if out, err = exec.CommandContext(t.Context(), "nginx", "-t", "-c", main).CombinedOutput(); err == nil {
			return true
		}
		before := text
		fault := nginxFault.FindSubmatch(out)
		if name := lostHost.FindSubmatch(out); name != nil {
			text = regexp.MustCompile(`([\s/])`+regexp.QuoteMeta(string(name[1]))+`([:;/\s])`).ReplaceAllString(text, "${1}"+addressFor(string(name[1]))+"${2}")
		} else if fault != nil && string(fault[1]) == path {
			text = dropDirective(text, number(string(fault[2])))
		} else if name := lostVariable.FindSubmatch(out); name != nil {
			text = regexp.MustCompile(`(?m)^(\s*http\s*\{|\A)`).ReplaceAllString(text, "${1}\nmap 1 $$"+string(name[1])+" { default 1; }\n")
		} else if name := lostZone.FindSubmatch(out); name != nil {
			text = regexp.MustCompile(`(?m)^.*(?:cache|zone)[ =]`+string(name[1])+string(name[2])+`\b.*;`).ReplaceAllString(text, "")
		}
		if text == before {
			break
		}
	}
	return false
}

// dropDirective takes out a line, with the whole block if it begins one.
func dropDirective(text string, line int) string {
	rows := strings.SplitAfter(text, "\n")
	for depth := 0; line <= len(rows); line++ {
		row, _, _ := strings.Cut(rows[line-1], "#")
		depth += strings.Count(row, "{") - strings.Count(row, "}")
		if depth < 0 {
			break // The end of the block around it.
		}
		rows[line-1] = "\n"
		if depth <= 0 {
			break
		}
	}
	return strings.Join(rows, "")
}

func tryNginx(t *testing.T, text string) {
	t.Helper()
	dir := t.TempDir()
	main, path := filepath.Join(dir, "nginx.conf"), filepath.Join(dir, "sites", "site")
	head := nginxHead(dir)
	switch isMain := regexp.MustCompile(`(?m)^\s*(?:http|stream)\s*\{`).MatchString(text); {
	case isMain:
		path = main
		text = regexp.MustCompile(`include [^;\n]*mod\S*;`).ReplaceAllString(text, "")
		text = regexp.MustCompile(`(?m)^\s*events\s*\{[^}]*\}`).ReplaceAllString(text, "")
		text = head + text
	default:
		write(t, main, head+"http {\n    access_log off;\n    include sites/*;\n}\n")
	}
	if !prepareNginx(t, main, path, text) {
		wantFault(t, dir, "nginx.conf")
		return
	}
	p := propose(t, dir, "nginx.conf")
	all := regexp.MustCompile(`(?m)#.*`).ReplaceAllString(read(t, path), "")
	for _, block := range regexp.MustCompile(`(?m)^[^#\n]*\bupstream\s+(\S+?)\s*\{([^}]*)\}`).FindAllStringSubmatch(all, -1) {
		fresh := regexp.MustCompile(`upstream ` + regexp.QuoteMeta(block[1]) + ` \{([^}]*)\}`).FindString(p.pools)
		if fresh == "" {
			p.says("an upstream", "upstream "+block[1]+" is not migrated")
			continue
		}
		for one := range strings.SplitSeq(block[2], ";") {
			one = strings.Join(strings.Fields(one), " ")
			words := strings.Fields(one + " -")
			switch {
			case one == "", strings.Contains(fresh, one+";"):
			case words[0] != "server":
				p.says("a directive", one)
			default:
				line := regexp.MustCompile(`server ` + regexp.QuoteMeta(strings.TrimSuffix(words[1], ":80")) + `[ :].*`).FindString(fresh)
				if line == "" {
					p.says("a server", words[1])
				}
				for _, option := range words[2 : len(words)-1] {
					if !strings.Contains(line, option) && !strings.HasPrefix(option, "weight=") {
						p.says("an option of a server", option)
					}
				}
			}
		}
	}
}
