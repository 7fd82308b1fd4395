package testsite

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var adviceComment = regexp.MustCompile(`^# (.*) \(\S+:(\d+)\)$`)

// FollowNginxAdvice edits the text of nginx's only file as lbsync's lines for HTTPS say. The text must end with its http block.
func FollowNginxAdvice(text string, advice []string) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	added := make([]string, len(lines))
	at := 0
	for _, line := range advice {
		comment := adviceComment.FindStringSubmatch(line)
		if comment == nil {
			added[at] += line + "\n"
			continue
		}
		number, _ := strconv.Atoi(comment[2]) // It has only digits.
		at = number - 1
		switch what := comment[1]; {
		case strings.HasPrefix(what, "At the end"):
			at = len(lines) - 2
		case strings.HasPrefix(what, "Add the word"):
			lines[at] = strings.Replace(lines[at], ";", " default_server;", 1)
		case strings.HasPrefix(what, "Delete the word"):
			lines[at] = strings.Replace(lines[at], "default_server", "", 1)
		case strings.HasPrefix(what, "Delete"):
			lines[at] = ""
		case strings.HasPrefix(what, "Move"):
			added[slices.Index(lines, "server {")] += lines[at] + "\n"
			lines[at] = ""
		}
	}
	var edited strings.Builder
	for i, line := range lines {
		edited.WriteString(line + "\n" + added[i])
	}
	return edited.String()
}
