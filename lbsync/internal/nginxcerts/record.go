package nginxcerts

import (
	"encoding/json"
	"maps"
	"os"
	"sync"
)

// facts are statements about nginx's files, such as "redirects shop.example.com".
type facts map[string]bool

// outdated stands for the facts that nginx has loaded and that the files no longer have.
const outdated = "outdated"

// A record knows the facts that were on the disk when the latest successful reload began, because nginx does not say what it has loaded.
// It is a file, so that a restart of lbsync needs no reload.
type record struct {
	// writing is held while an outlet changes the files.
	writing sync.Mutex

	mu      sync.Mutex
	written facts
	// reloaded describes a reload that the file does not record yet.
	reloaded facts
}

// records has one record for each main file, because all targets of an nginx share the files.
var records sync.Map

func recordOf(main string) *record {
	shared, _ := records.LoadOrStore(main, &record{})
	r, _ := shared.(*record) // The map has no other type.
	return r
}

func (r *record) beginReload() (confirm func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	written := r.written
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.reloaded = written
	}
}

// compare takes the facts that are on the disk now. It returns those that nginx runs, and whether it runs exactly these.
func (r *record) compare(path string, written facts) (running facts, isCurrent bool, err error) {
	r.mu.Lock()
	loaded := r.reloaded
	r.reloaded = nil
	r.written = written
	r.mu.Unlock()

	if loaded == nil {
		text, _ := os.ReadFile(path) // A missing or damaged record costs one reload.
		_ = json.Unmarshal(text, &loaded)
	}
	running = facts{}
	for fact := range loaded {
		if !written[fact] { // If it returns, the operator may have reloaded nginx without it.
			fact = outdated
		}
		running[fact] = true
	}
	text, err := json.Marshal(running)
	if err != nil {
		return nil, false, err
	}
	return running, maps.Equal(running, written), writeIfChanged(path, string(text))
}
