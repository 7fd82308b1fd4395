package nginx

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/base/stall"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/nginxconf"
)

// wrapper is a whole configuration around one candidate. nginx creates files even if it only tests; all of them are in
// a temporary directory.
const (
	wrapper = `MODULES
events {}
error_log stderr;
pid "DIR/pid";
http {
    SIZES
    VARIABLES
    access_log off;
    client_body_temp_path "DIR/body";
    proxy_temp_path "DIR/proxy";
    fastcgi_temp_path "DIR/fastcgi";
    uwsgi_temp_path "DIR/uwsgi";
    scgi_temp_path "DIR/scgi";
    include "FILE";
}
`
	streamWrapper = `MODULES
events {}
error_log stderr;
pid "DIR/pid";
stream {
    SIZES
    VARIABLES
    include "FILE";
}
`
)

var (
	// unknownVariable matches nginx's error, which may be quoted.
	unknownVariable = regexp.MustCompile(`unknown \\?"(\w+)\\?" variable`)
	hashSize        = regexp.MustCompile(`^(?:map|variables)_hash_(?:bucket|max)_size$`)
)

// loadModules returns the directives with which the operator loads modules: those for the stream block or the others.
func loadModules(c *nginxconf.Config, stream bool) string {
	var lines []string
	for _, one := range c.Main.Find("load_module") {
		if strings.Contains(one.Line(), "stream") == stream {
			lines = append(lines, one.Line())
		}
	}
	return strings.Join(lines, "\n")
}

// hashSizes returns the operator's directives that limit the maps and variables in a block.
func hashSizes(c *nginxconf.Config, name string) (lines string) {
	seen := map[string]bool{} // A duplicate is not the candidate's fault.
	for _, block := range c.Main.Find(name) {
		for _, one := range block.Inside() {
			if hashSize.MatchString(one.Name()) && !seen[one.Name()] {
				seen[one.Name()], lines = true, lines+one.Line()
			}
		}
	}
	return lines
}

// checkWrapped runs nginx -t on the candidate alone. It uses the nginx of the check command, and the words before it,
// such as sudo.
func (d *Driver) checkWrapped(ctx context.Context, path string) (err error) {
	at := d.conf.Check.Program("nginx")
	if at < 0 {
		return errors.New("the check command does not call nginx")
	}
	candidate, err := filepath.Abs(path)
	if err != nil {
		return fmt.Errorf("write candidate file: %w", err)
	}
	var dir string
	err = stall.Do(candidate, "check", func() (err error) { // Temporary files may have a disk of their own.
		dir, err = makeCheckDir(candidate)
		return err
	})
	if err != nil {
		return fmt.Errorf("wrapper: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	text := wrapper
	if d.marker.Stream {
		text = streamWrapper
	}
	c := readWithout(d.main, d.conf.Config)
	text = strings.NewReplacer("MODULES", loadModules(c, d.marker.Stream), "SIZES", hashSizes(c, d.marker.block()), "DIR", dir, "FILE", candidate).Replace(text)
	conf := filepath.Join(dir, "nginx.conf")
	command := slices.Concat(d.conf.Check[:at+1], config.Command{"-t", "-q", "-c", conf})
	if d.prefix != "" { // The paths of modules may begin there.
		command = append(command, "-p", d.prefix)
	}
	return d.runWrapped(ctx, command, conf, text)
}

// makeCheckDir makes a directory for the check of a candidate. In a container with a read-only root there may be no place for temporary
// files. Then it lies beside the candidate, where patterns such as *.conf do not include it.
func makeCheckDir(candidate string) (string, error) {
	if dir, err := os.MkdirTemp("", "rollcall-nginx-"); err == nil {
		return dir, nil
	}
	dir := candidate + ".check"
	if err := os.RemoveAll(dir); err != nil { // A crash may have left it.
		return "", err
	}
	return dir, os.Mkdir(dir, 0o700)
}

// runWrapped writes a text to conf, and runs the command, which checks it. The variables of the operator's files are missing there, so
// they are added one by one.
func (d *Driver) runWrapped(ctx context.Context, command config.Command, conf, text string) error {
	for variables := ""; ; {
		whole := strings.Replace(text, "VARIABLES", variables, 1)
		if err := os.WriteFile(conf, []byte(whole), 0o600); err != nil {
			return fmt.Errorf("wrapper: %w", err)
		}
		err := command.Run(ctx, d.options.CheckTimeout)
		if err == nil {
			return nil
		}
		unknown := unknownVariable.FindStringSubmatch(err.Error())
		if unknown == nil || strings.Contains(variables, "$"+unknown[1]+" ") {
			return err
		}
		variables += `map "" $` + unknown[1] + ` { default ""; } `
	}
}
