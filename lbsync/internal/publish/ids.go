package publish

import (
	"slices"
	"sync"

	"rollcall/internal/base/notify"
)

// memberIDs has the ID of each load balancer by its file, and signals a new one. It is safe for concurrent use.
type memberIDs struct {
	mu       sync.Mutex
	byConfig map[string]string
	watchers []chan struct{}
}

func (m *memberIDs) get(config string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byConfig[config]
}

func (m *memberIDs) set(config, id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byConfig[config] == id {
		return
	}
	if m.byConfig == nil {
		m.byConfig = map[string]string{}
	}
	m.byConfig[config] = id
	for _, watcher := range m.watchers {
		notify.Wake(watcher)
	}
}

func (m *memberIDs) watch() chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	watcher := make(chan struct{}, 1)
	m.watchers = append(m.watchers, watcher)
	return watcher
}

func (m *memberIDs) unwatch(watcher chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.watchers = slices.DeleteFunc(m.watchers, func(other chan struct{}) bool { return other == watcher })
}
