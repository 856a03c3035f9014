package symlinktree

import "sync"

// pathMap maps paths to values, for several goroutines. The zero value is empty.
//
// It is not a sync.Map, because each package that can reach a Tree would compile the many generic methods of that type.
type pathMap[V any] struct {
	mu     sync.RWMutex
	values map[string]V
}

func (m *pathMap[V]) get(path string) (v V, ok bool) {
	m.mu.RLock()
	v, ok = m.values[path]
	m.mu.RUnlock()
	return v, ok
}

func (m *pathMap[V]) set(path string, v V) {
	m.mu.Lock()
	if m.values == nil {
		m.values = map[string]V{}
	}
	m.values[path] = v
	m.mu.Unlock()
}

func (m *pathMap[V]) delete(path string) {
	m.mu.Lock()
	delete(m.values, path)
	m.mu.Unlock()
}
