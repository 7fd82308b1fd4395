package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"rollcall/lbsync/config"
)

// checkTimeout bounds each check by the balancer.
const checkTimeout = 10 * time.Second

// checkDir begins the name of the directory for a check.
const checkDir = "rollcall-init-"

// inCheckDir gives a check a directory of its own, and removes that afterwards.
func inCheckDir(check func(dir string) error) error {
	dir, err := os.MkdirTemp("", checkDir)
	if err != nil {
		return err
	}
	return errors.Join(check(dir), os.RemoveAll(dir))
}

// A refusal is what a balancer finds wrong first. Place is the file and the line, if it tells them. Output has all faults.
type refusal struct{ place, fault, output string }

func (r refusal) Error() string { return r.fault }

// run has a balancer check a configuration.
func run(ctx context.Context, check config.Command) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, check[0], check[1:]...).CombinedOutput()
	if _, ended := errors.AsType[*exec.ExitError](err); !ended || ctx.Err() != nil {
		return err
	}
	return firstFault(string(out))
}

var (
	// faultLine is the first line of HAProxy or nginx about something that it refuses.
	faultLine = regexp.MustCompile(`(?m)^(?:\[ALERT\][^:]*: (?:config : )?|.*\[emerg\] (?:\d+#\d+: )?)(.+)$`)
	// faultPlace is the file and the line in it, as HAProxy and as nginx have them.
	faultPlace = regexp.MustCompile(`^(?:parsing )?\[([^\]]+):(\d+)\] ?: ?| in ([^ ]+):(\d+)$`)
)

func firstFault(output string) refusal {
	found := faultLine.FindStringSubmatch(output)
	if found == nil {
		return refusal{fault: strings.TrimSpace(output)}
	}
	r := refusal{fault: strings.TrimRight(found[1], ". \r"), output: output}
	if place := faultPlace.FindStringSubmatch(r.fault); place != nil {
		r = refusal{place[1] + place[3] + ", line " + place[2] + place[4] + ": ", strings.Replace(r.fault, place[0], "", 1), output}
	}
	return r
}

// checkOwn has the balancer check the operator's configuration as it is.
func checkOwn(ctx context.Context, path string, check config.Command) error {
	err := run(ctx, check)
	if err == nil {
		return nil
	}
	if os.Geteuid() != 0 && strings.Contains(strings.ToLower(err.Error()), "permission denied") {
		return fmt.Errorf("failed to validate %s as this user; run the command as root: %w", path, err)
	}
	if r, isRefusal := errors.AsType[refusal](err); isRefusal {
		err = errors.New(r.place + r.fault)
	}
	return fmt.Errorf("%s is already invalid, or cannot be validated. %s reports: %w", path, check[0], err)
}
