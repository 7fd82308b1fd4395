package haproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/base/stall"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/live"
)

// stateVersion is the first line of the answer to show servers state, and of a state file.
const stateVersion = "1\n"

// saveStates writes the running servers' states to the files that HAProxy loads at a reload, as the operator's own reload does. It leaves
// out lbsync's servers. A failure does not stop the reload. Call cleanUp after that: a file that nobody else writes would become stale.
func (d *Driver) saveStates(ctx context.Context) (cleanUp func()) {
	created := map[string]*bool{} // known when the write has ended
	cleanUp = func() {
		for path, isNew := range created {
			_ = stall.Save(path, func() error { // The operator's own reload may have removed it.
				if !*isNew {
					return nil
				}
				return os.Remove(path)
			})
		}
	}
	files := d.stateFiles()
	if len(files) == 0 {
		return cleanUp
	}
	states, readErr := d.readStates(ctx)
	if errors.Is(readErr, haproxyapi.ErrNotRunning) {
		return cleanUp
	}
	for path, backends := range files {
		isNew, err := false, cmp.Or(readErr, stall.Overdue(path, "write"))
		if err == nil {
			created[path] = &isNew
			err = stall.Do(path, "write", func() (err error) {
				isNew, err = writeStates(path, operatorStates(states, backends))
				return err
			})
		}
		if err != nil {
			live.Log(ctx).Warn("failed to update HAProxy's server state file; the reload may give your own servers outdated states",
				"file", path, "error", err)
		}
	}
	return cleanUp
}

// stateFiles returns the backends by the state files that they load. It returns none if the service manager runs the operator's own reload.
func (d *Driver) stateFiles() map[string][]string {
	if d.master == nil && (d.conf.Reload.Program("systemctl") >= 0 || d.conf.Reload.Program("service") >= 0) {
		return nil
	}
	l := d.loading()
	if !slices.ContainsFunc(l.files, mentionsStateFiles) { // Parsing thousands of servers would delay each reload.
		return nil
	}
	settings := readStateSettings(l.files)
	variables, _ := l.variables(d.conf.Config) // A path with an unknown one is not written.
	return settings.files(variables)
}

func mentionsStateFiles(path string) bool {
	text, _ := smallfile.ReadBalancer(path) // HAProxy itself says what is wrong with the file.
	return strings.Contains(string(text), loadState)
}

// readStates returns the serving worker's answer to show servers state.
func (d *Driver) readStates(ctx context.Context) (string, error) {
	api := d.runtime
	if api == nil && d.master == nil {
		return "", errors.New("set runtime_socket in lbsync.yaml")
	}
	if api == nil {
		_, _ = haproxyapi.AwaitMaster(ctx, d.master) // If it stays away, the round fails.
		api = &haproxyapi.Client{Master: d.master}
	}
	_, reply, err := api.Ask(ctx, haproxyapi.CmdState)
	if err == nil && (!strings.HasPrefix(reply, stateVersion) || !strings.HasSuffix(reply, "\n\n")) {
		err = &haproxyapi.ReplyError{Command: haproxyapi.CmdState, Reply: reply}
	}
	return reply, err
}

// operatorStates returns the file for some backends, without lbsync's servers.
func operatorStates(states string, backends []string) []byte {
	const backendColumn, serverColumn = 1, 3
	var text []byte
	for row := range strings.Lines(states) {
		columns := strings.Fields(row)
		isServer := len(columns) > serverColumn && columns[0] != "#"
		if !isServer || slices.Contains(backends, columns[backendColumn]) && !isOursOrTemporary(columns[serverColumn]) {
			text = append(text, row...)
		}
	}
	return text
}

// writeStates writes in place, as a shell does. It replaces only states.
func writeStates(path string, states []byte) (isNew bool, err error) {
	if !filepath.IsAbs(path) || strings.Contains(path, "$") {
		return false, errors.New("its directory is not known; use an absolute path or server-state-base")
	}
	before, err := smallfile.ReadBalancer(path)
	flags := os.O_WRONLY | os.O_TRUNC
	switch text := strings.TrimSpace(string(before)); {
	case errors.Is(err, fs.ErrNotExist):
		isNew, flags = true, os.O_WRONLY|os.O_CREATE|os.O_EXCL
	case err != nil:
		return false, err
	case text != "" && !strings.HasPrefix(text+"\n", stateVersion):
		return false, errors.New(`it is not the output of "show servers state", so lbsync leaves it unchanged`)
	}
	file, err := os.OpenFile(path, flags, 0o644)
	if errors.Is(err, syscall.EROFS) {
		return false, fmt.Errorf(`%w; add ReadWritePaths=%s with "systemctl edit rollcall-lbsync"`, err, filepath.Dir(path))
	}
	if err != nil {
		return false, err
	}
	_, err = file.Write(states)
	return isNew, errors.Join(err, file.Close())
}
