package lbsyncd

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/stall"
	"rollcall/lbsync/config"
)

// A record has the services by prefix and name: since when a listing lacks the directory, and zero while it is there.
type record map[string]map[string]time.Time

// noPrefix is where a record has the services that lbsync.yaml names.
const noPrefix = ""

// has reports whether any prefix has a name.
func (r record) has(name string) bool {
	for _, names := range r {
		if _, known := names[name]; known {
			return true
		}
	}
	return false
}

// recordFiles are the copies of a record. Those beside the load balancers' files outlast the state directory.
type recordFiles struct {
	stateDir string // empty: none
	paths    []string
}

func recordFilesOf(cfg *config.Config) recordFiles {
	f := recordFiles{stateDir: cfg.SharedStateDir()}
	if f.stateDir != "" {
		f.paths = append(f.paths, filepath.Join(f.stateDir, "services.json"))
	}
	for _, t := range cfg.Targets {
		file, _ := t.Paths()
		f.paths = append(f.paths, filepath.Join(filepath.Dir(file), "."+filepath.Base(file)+".rollcall-services"))
	}
	return f
}

// load merges the copies that can be read, since any of them may be outdated.
func (f recordFiles) load() (all record, err error) {
	all = record{}
	for _, path := range f.paths {
		one, failure := readRecord(path)
		err = errors.Join(err, failure)
		for prefix, names := range one {
			if all[prefix] == nil {
				all[prefix] = map[string]time.Time{}
			}
			maps.Copy(all[prefix], names)
		}
	}
	return all, err
}

func readRecord(path string) (r record, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return record{}, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}

// save writes all copies. One is enough: the directory of a load balancer's file may be read-only.
func (f recordFiles) save(r record) error {
	text, err := json.Marshal(r)
	if err != nil || len(f.paths) == 0 {
		return err
	}
	return stall.Save(f.paths[0], func() error { return f.write(text) })
}

func (f recordFiles) write(text []byte) error {
	if f.stateDir != "" {
		_ = os.MkdirAll(f.stateDir, 0o755) // The write reports it.
	}
	var errs []error
	for _, path := range f.paths {
		if err := atomicfile.WriteBytes(path, text); err != nil {
			errs = append(errs, err)
		}
	}
	if len(errs) < len(f.paths) {
		return nil
	}
	return errors.Join(errs...)
}
