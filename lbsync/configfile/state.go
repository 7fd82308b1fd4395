package configfile

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/base/stall"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/setting"
)

// A stateDir saves what a target has applied last: its pools, in case the registry is empty or unreachable at the next
// start, and its file, in case a reload fails.
type stateDir struct {
	pools  diskFile
	file   diskFile // no path: not kept
	member string   // the path of the [Identity]
}

// openState returns the state of a target in dir or, without one, beside the target's file.
func openState(dir string, f diskFile) stateDir {
	if dir == "" {
		return stateDir{pools: diskFile{path: f.sibling(".rollcall-pools")}, member: f.sibling(".rollcall-member")}
	}
	path, err := filepath.Abs(f.path)
	if err != nil {
		path = f.path
	}
	sum := sha256.Sum256([]byte(path))
	dir = filepath.Join(dir, filepath.Base(path)+"."+hex.EncodeToString(sum[:4]))
	return stateDir{
		pools:  diskFile{path: filepath.Join(dir, "pools.json")},
		file:   diskFile{path: filepath.Join(dir, "last-good")},
		member: filepath.Join(dir, "member"),
	}
}

// SavePools makes the hosts of a first file known to the lbsync that will keep it, as if it had applied them: they stay until the
// registry has hosts of the service for long enough. Config is the path of the file, and stateDir that of lbsync.yaml; it may be empty.
func SavePools(stateDir, config string, pools []pool.Pool) error {
	services := map[string]SavedPool{}
	for _, p := range pools {
		var saved SavedPool
		for _, s := range p.Servers {
			saved.Hosts = append(saved.Hosts, pool.Member{Key: s.Name(), Server: s})
		}
		services[p.Name] = saved
	}
	return openState(stateDir, openDisk(config)).save(new(poolEncoder).encode(services), nil)
}

// savedState is what load finds.
type savedState struct {
	pools map[string]SavedPool
	file  []byte // nil: none
}

// A SavedPool is a pool that was applied, with the registry's index of that moment.
type SavedPool struct {
	Index uint64
	Hosts []pool.Member
	// Prefix is where lbsync has seen the entries of all the hosts; empty for unknown.
	Prefix string
	// Settings are the values from the registry that were applied with it.
	Settings setting.Values
}

// savedForm is the form of the file. Servers are written as values and read back by the strict parser.
type savedForm struct {
	Services map[string]savedPoolForm `json:"services"`
}

type savedPoolForm struct {
	Index    uint64          `json:"index"`
	Hosts    []savedHostForm `json:"hosts"`
	Prefix   string          `json:"prefix,omitempty"`
	Settings setting.Values  `json:"settings,omitempty"`
}

type savedHostForm struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// save replaces what is kept.
func (d stateDir) save(pools, file []byte) error {
	return stall.Save(d.pools.path, func() error { return d.write(pools, file) })
}

func (d stateDir) write(pools, file []byte) error {
	if err := os.MkdirAll(filepath.Dir(d.pools.path), 0o755); err != nil {
		return fmt.Errorf("state directory: %w", err)
	}
	if err := d.pools.write(pools); err != nil {
		return fmt.Errorf("pools: %w", err)
	}
	if d.file.path == "" {
		return nil
	}
	if err := d.file.write(file); err != nil {
		return fmt.Errorf("last good file: %w", err)
	}
	return nil
}

// load reads the saved state. Parts that cannot be read are missing in the result and described in the error. Invalid
// servers are left out.
func (d stateDir) load() (savedState, error) {
	pools, err := d.loadPools()
	s := savedState{pools: pools}
	if d.file.path != "" {
		var fileErr error
		s.file, fileErr = d.file.read()
		err = errors.Join(err, fileErr)
	}
	return s, err
}

func (d stateDir) loadPools() (map[string]SavedPool, error) {
	text, err := d.pools.read()
	if err != nil || text == nil {
		return nil, err
	}
	var form savedForm
	if err := json.Unmarshal(text, &form); err != nil {
		return nil, fmt.Errorf("pools: %w", err)
	}
	services := map[string]SavedPool{}
	for name, in := range form.Services {
		svc := SavedPool{Index: in.Index, Prefix: in.Prefix, Settings: in.Settings}
		for _, h := range in.Hosts {
			if s, err := pool.ParseValue(h.Value, 0); err == nil && s.Host == "" && pool.CheckKey(h.Key) == nil {
				s.Key = pool.KeyName(h.Key)
				svc.Hosts = append(svc.Hosts, pool.Member{Key: h.Key, Server: s})
			}
		}
		services[name] = svc
	}
	return services, nil
}

// A PoolsFile saves pools for restarts where there is no balancer's file. It is the path.
type PoolsFile string

// Pools returns where [File.Save] keeps the pools. Any goroutine may call it.
func (f *File) Pools() PoolsFile { return PoolsFile(f.state.pools.path) }

const settingsSuffix = ".rollcall-settings"

// SettingsPaths returns the files for the registry's settings of services. One is beside the file itself, because that may still change
// while the state directory is full or read-only.
func (f *File) SettingsPaths() []string {
	return slices.Compact([]string{f.Pools().SettingsPath(), f.disk.sibling(settingsSuffix)})
}

// SettingsPath returns the file beside it for the registry's settings of services.
func (f PoolsFile) SettingsPath() string {
	if base, isBesideTarget := strings.CutSuffix(string(f), ".rollcall-pools"); isBesideTarget {
		return base + settingsSuffix
	}
	return filepath.Join(filepath.Dir(string(f)), "settings.json")
}

// Load returns the saved pools by name; nil if there is no file.
func (f PoolsFile) Load() (map[string]SavedPool, error) { return f.state().loadPools() }

// Save replaces the file. It creates the directory.
func (f PoolsFile) Save(pools map[string]SavedPool) error {
	return f.state().save(new(poolEncoder).encode(pools), nil)
}

func (f PoolsFile) state() stateDir { return stateDir{pools: diskFile{path: string(f)}} }
