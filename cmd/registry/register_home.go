package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/lastgood"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/reports"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// An agentHome is where a packaged agent keeps the last good copies of its files. It follows from --dir alone, because the files may be
// invalid. The zero value keeps none.
type agentHome struct {
	dir  string // --dir, absolute
	root string // below which the package's directories are, as with "registry join --root"
}

// agentHomeOf returns the home for a --dir. A pod has none: invalid settings must stop its rollout.
func agentHomeOf(dir string) agentHome {
	abs, err := filepath.Abs(dir)
	root, _, isPackaged := strings.Cut(abs, "/etc/rollcall/")
	if dir == "" || err != nil || !isPackaged || os.Getenv("KUBERNETES_SERVICE_HOST") != "" {
		return agentHome{}
	}
	return agentHome{dir: abs, root: root}
}

func (h agentHome) state(name string) string { return h.root + "/var/lib/rollcall/host/" + name }

// copyOf returns the path of a file's copy. Without a name, that begins the paths of all copies.
func (h agentHome) copyOf(name string) string {
	return h.state("last-good." + reports.ValueHash(h.dir) + "." + name)
}

// lastGood returns the latest text of a file that was in use.
func (h agentHome) lastGood(path string) ([]byte, error) {
	if h.dir == "" {
		return nil, fs.ErrNotExist
	}
	return lastgood.Read(h.copyOf(filepath.Base(path)))
}

// save keeps the texts that are in use, by their paths, and removes the copies of other files.
func (h agentHome) save(texts map[string][]byte) error {
	present, err := os.ReadDir(h.state(""))
	if h.dir == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var kept []string
	for path, text := range texts {
		copyPath := h.copyOf(filepath.Base(path))
		kept = append(kept, copyPath)
		err = errors.Join(err, lastgood.Save(copyPath, text))
	}
	for _, e := range present {
		path := h.state(e.Name())
		if strings.HasPrefix(path, h.copyOf("")) && !slices.Contains(kept, path) {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

// announceTimeout bounds the report of an agent that cannot start.
const announceTimeout = 3 * time.Second

// announce has the status name the invalid files of a joined host whose agent cannot start. It uses only what the join has saved.
func (h agentHome) announce(ctx context.Context, agent, invalid string) {
	files := client.TLSFiles{CACert: h.root + "/etc/rollcall/ca.pem", Cert: h.state("cert.pem"), Key: h.state("key.pem")}
	if _, hasJoined := enroll.Joined(files.Cert); h.dir == "" || invalid == "" || !hasJoined {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	_ = enroll.Report(ctx, files, agent, inventory.InvalidSettings, invalid) // The agent's own error matters more.
}
