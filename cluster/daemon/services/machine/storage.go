package machine

import (
	"context"
	"path/filepath"
	"sync"
	"time"

	"mars/cluster/model/service"
	"mars/internal/format/conf"
)

// storageLife is how long a list of paths serves all resources, and how long a look waits for the next list.
const storageLife = time.Second

// storage knows where marsd keeps its own data. A mount above one of these paths would hide it from marsd.
type storage struct {
	list func() []string // see services.Config

	mu       sync.Mutex
	paths    []string // as named, and without symlinks
	listedAt time.Time
	resolved chan struct{} // open while the symlinks are followed, which hangs on a failed file system
}

// obstacles refuses a mount point at or above one of the paths.
func (s *storage) obstacles(ctx context.Context, point string) []service.Obstacle {
	if s.list == nil {
		return nil
	}
	select {
	case <-s.refresh():
	case <-time.After(storageLife):
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, path := range s.paths {
		if conf.IsWithin(path, point) {
			return missing("a mount on %s would hide %s, where marsd keeps its data", point, path)
		}
	}
	return nil
}

// refresh lists the paths again if that is due. It returns a channel that is closed once the list is complete.
func (s *storage) refresh() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.resolved != nil && (isOpen(s.resolved) || time.Since(s.listedAt) < storageLife) {
		return s.resolved
	}
	named := s.list()
	if s.paths == nil {
		s.paths = named
	}
	s.listedAt = time.Now()
	s.resolved = make(chan struct{})
	go s.resolve(named, s.resolved)
	return s.resolved
}

func (s *storage) resolve(named []string, done chan<- struct{}) {
	defer close(done)
	var paths []string
	for _, path := range named {
		paths = append(paths, filepath.Clean(path))
		if target, err := filepath.EvalSymlinks(path); err == nil {
			paths = append(paths, target)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paths = paths
}

func isOpen(c <-chan struct{}) bool {
	select {
	case <-c:
		return false
	default:
		return true
	}
}
