package haproxycerts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/https"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/certs"
)

const (
	checkTimeout = 2 * time.Minute

	// checkText follows the global section's lines. Without the first setting, HAProxy reads all of the system's CAs. A check binds no port.
	checkText = `.if version_atleast(2.6)
httpclient.ssl.verify none
.endif
frontend check
timeout client 1s
bind 127.0.0.1:1
`
)

// alert matches the reason in HAProxy's quoted output.
var alert = regexp.MustCompile(`'crt' : (.*?)\\n|in section 'frontend' : (.*?)\\n`)

// Check implements [certs.Outlet]. It takes only the global TLS settings from the operator's files, so that neither a fault there nor the
// number of installed certificates delays a renewal.
func (o *Outlet) Check(ctx context.Context, drafts []certs.File) (map[https.Name]string, error) {
	c := checker{program: o.haproxy.Program, refused: map[https.Name]string{}}
	for _, l := range readConfiguration(o.haproxy.Files()).global {
		if strings.HasPrefix(l.Words[0], "ssl-") && !l.Conditional && !strings.Contains(l.Joined(), "$") {
			c.global += l.Joined() + "\n"
		}
	}
	err := c.search(ctx, drafts)
	if err != nil {
		return nil, fmt.Errorf("failed to check certificates: %w", err)
	}
	return c.refused, nil
}

type checker struct {
	program config.Command
	global  string
	refused map[https.Name]string
}

// search halves the drafts until it has found those that HAProxy refuses.
func (c checker) search(ctx context.Context, drafts []certs.File) error {
	if len(drafts) == 0 {
		return nil
	}
	verdict := c.run(ctx, drafts)
	if !config.Refused(verdict) {
		return verdict
	}
	if half := len(drafts) / 2; half > 0 {
		if err := c.search(ctx, drafts[:half]); err != nil {
			return err
		}
		return c.search(ctx, drafts[half:])
	}
	if !strings.Contains(verdict.Error(), drafts[0].Path) {
		return verdict // The settings are at fault.
	}
	words := verdict.Error()
	if match := alert.FindStringSubmatch(words); match != nil {
		words = match[1] + match[2]
	}
	c.refused[drafts[0].Name] = strings.ReplaceAll(words, drafts[0].Path, string(drafts[0].Name))
	return nil
}

func (c checker) run(ctx context.Context, drafts []certs.File) error {
	text := []byte("global\n" + c.global + checkText)
	for _, f := range drafts {
		text = fmt.Appendf(text, "bind 127.0.0.1:1 ssl crt '%s'\n", f.Path)
	}
	file, err := os.CreateTemp("", "rollcall-https-*.cfg")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(file.Name()) }() // It has no secret.
	_, err = file.Write(text)
	err = errors.Join(err, file.Close())
	if err != nil {
		return err
	}
	return slices.Concat(c.program, config.Command{"-c", "-f", file.Name()}).Run(ctx, checkTimeout)
}
