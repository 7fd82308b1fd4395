// Package setup makes the first lbsync.yaml for an HAProxy or an nginx that runs already, from its configuration.
//
// Each backend gets a second one, which lbsync writes. Beside each file of the operator's that has to change lies a copy with the change,
// for the operator to put in place. The operator's own files are read, and never written.
//
// An HAProxy without frontends and backends gets a frontend in a new file instead, and so does an nginx without sites: see [Fresh].
package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/haproxy/launch"
	"rollcall/registry/client"
)

// Options say what to look at, and where the answer to the question comes from.
type Options struct {
	// File is the operator's haproxy.cfg, a directory of such files, or nginx.conf. Empty is the first of these that is in /etc.
	File string
	// Config is the path of the lbsync.yaml to write.
	Config string
	// Endpoints are the URLs of registry nodes. At least one.
	Endpoints []string
	// Yes writes without a question.
	Yes bool
	// In gives the answer to the question; nil if there is nobody to ask. Then nothing is written, unless Yes is set.
	In io.Reader
	// Out gets all that is said.
	Out io.Writer
	// Registry is asked whether the directories of the services are in use; nil asks nobody.
	Registry *client.Client
	// ServiceFile has the arguments of Debian's HAProxy service; empty is /etc/default/haproxy. On Red Hat, sysconfig/haproxy takes its place.
	ServiceFile string
	// Name, TLS and TokenFile are the keys name, tls and token_file of lbsync.yaml. Empty ones are left out.
	Name      string
	TLS       client.TLSFiles
	TokenFile string
	// Service and Bind are used only for a load balancer without a configuration of its own, as in [Fresh].
	Service, Bind string
	// Joined is set for a load balancer that has joined a cluster. Hosts that join can register only below /services.
	Joined bool
	// Routes adds routes to the proposal. If Config exists, Run only shows the lines to add. A fresh one has routes without it.
	Routes bool
}

// An offer is a set of files that [Run] shows and writes.
type offer interface {
	text() string
	write() error
	nextSteps() string
}

// The usual places of the operator's files.
const (
	haproxyFile = "/etc/haproxy/haproxy.cfg"
	nginxFile   = "/etc/nginx/nginx.conf"
)

// Run proposes lbsync.yaml and the first file of lbsync's, checks them, shows them, asks, and writes them. It ends with the steps that
// are left to the operator. A file that exists already is an error, except lbsync.yaml with [Options].Routes.
func Run(ctx context.Context, o Options) (err error) {
	if o.File, err = findFile(o.File); err != nil {
		return err
	}
	if err := makeAbsolute(&o.Config, &o.TLS.CACert, &o.TLS.Cert, &o.TLS.Key, &o.TokenFile); err != nil {
		return err
	}
	if o.Routes && errors.Is(mustBeNew(o.Config, ""), fs.ErrExist) {
		return explainRoutes(ctx, o)
	}
	p, err := propose(ctx, o)
	if err != nil {
		return err
	}
	p = withMonitoring(p, o.TLS)
	if err := say(o.Out, p.text()); err != nil {
		return err
	}
	if !o.Yes && o.In == nil {
		return say(o.Out, "No files were written. To write the files, run this again with --yes.\n")
	}
	if !o.Yes {
		if err := say(o.Out, "Write these files? [y/N] "); err != nil {
			return err
		}
		var answer string
		if _, err := fmt.Fscanln(o.In, &answer); err != nil || !slices.Contains([]string{"y", "yes"}, strings.ToLower(answer)) {
			return say(o.Out, "No files were written.\n")
		}
	}
	if err := p.write(); err != nil {
		return err
	}
	return say(o.Out, "Written.\n\n"+p.nextSteps())
}

func say(out io.Writer, text string) error {
	_, err := io.WriteString(out, text)
	return err
}

// propose reads the operator's configuration, and makes a proposal that the balancer accepts.
func propose(ctx context.Context, o Options) (offer, error) {
	if err := mustBeNew(o.Config, ""); err != nil {
		return nil, err
	}
	isNginx, err := looksLikeNginx(o.File)
	if err != nil {
		return nil, err
	}
	proposeNew := proposeFresh
	proposeMove := proposeHAProxy
	if isNginx {
		proposeNew = proposeFreshNginx
		proposeMove = proposeNginx
	}
	fresh, err := proposeNew(ctx, o)
	if !errors.Is(err, ErrNotFresh) {
		return fresh, err
	}
	p, err := attempt(func(left map[string]string) (*proposal, error) { return proposeMove(ctx, o, left) }).withoutRefused()
	if err == nil {
		p.nameHosts(p.readEntries(ctx, o.Registry))
	}
	return p, err
}

// findFile returns the absolute path of the operator's file: the first that the running HAProxy loads, or a usual one.
func findFile(path string) (string, error) {
	if path != "" {
		return filepath.Abs(path)
	}
	usual := []string{haproxyFile, nginxFile}
	if l, ok := launch.Of(""); ok && len(l.Configs) > 0 {
		usual = slices.Insert(usual, 0, l.Configs[0])
	}
	for _, path := range usual {
		if _, err := os.Stat(path); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("neither %s nor %s exists: pass the path of your configuration file", haproxyFile, nginxFile)
}

var (
	// nginxBlock begins in every file of nginx's, and in no haproxy.cfg.
	nginxBlock = regexp.MustCompile(`(?m)^\s*(?:events|http|stream|server|upstream[ \t]+\S+)\s*\{`)
	// mainBlock is only in nginx's main file.
	mainBlock = regexp.MustCompile(`(?m)^\s*events\s*\{`)
)

func looksLikeNginx(path string) (bool, error) {
	if info, err := os.Stat(path); err != nil || info.IsDir() {
		return false, err
	}
	text, err := smallfile.ReadBalancer(path)
	isNginx := nginxBlock.Match(text)
	if isNginx && !mainBlock.Match(text) {
		err = fmt.Errorf("%s is only part of the nginx configuration: pass the main file, such as %s", path, nginxFile)
	}
	return isNginx, err
}
