package follow

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/stall"
	"rollcall/internal/base/text"
	"rollcall/lbsync/internal/settings"
)

// settingsFiles are copies of the last good settings, for a start without the registry. There is no file before the first setting.
// It stays after the last one, so that no outdated copy wins.
type settingsFiles struct {
	paths     []string
	log       *slog.Logger
	isCurrent bool
	isFailing bool
}

// savedSettings is the content of each file.
type savedSettings struct {
	// Index is where the search for deletions begins.
	Index uint64 `json:"index"`
	// Settings has the values by their keys, such as web/sticky.
	Settings map[string]string `json:"settings"`
}

// load returns the latest copy that can be read.
func (f *settingsFiles) load(paths []string) (latest savedSettings) {
	for _, path := range paths {
		var saved savedSettings
		content, err := os.ReadFile(path)
		if err == nil {
			err = json.Unmarshal(content, &saved)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			f.log.Warn("failed to load the saved settings of services", "file", path, "error", err)
		case saved.Index >= latest.Index:
			latest = saved
		}
	}
	return latest
}

// save writes the files after a change, and after a failure.
func (f *settingsFiles) save(values settings.Table, index uint64, haveChanged bool) {
	if f.isCurrent && !haveChanged {
		return
	}
	saved := savedSettings{Index: index, Settings: keysOf(values)}
	var err error
	for _, path := range f.paths {
		err = errors.Join(err, stall.Save(path, func() error { return saved.write(path) }))
	}
	if err != nil && !f.isFailing {
		f.log.Warn("failed to save the settings of services", "error", err)
	}
	f.isFailing = err != nil
	f.isCurrent = err == nil
}

func keysOf(values settings.Table) map[string]string {
	keys := map[string]string{}
	for service, all := range values {
		for name, value := range all {
			keys[service+"/"+string(name)] = value
		}
	}
	return keys
}

func (s savedSettings) write(path string) error {
	if len(s.Settings) == 0 && !fileExists(path) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.WriteBytes(path, []byte(text.MustJSON("settings", s)))
}

func fileExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
