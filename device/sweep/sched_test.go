package sweep

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/crashfs"
)

// mutating are the operations at which a goroutine stops until the driver releases it.
const mutating = crashfs.OpWrite | crashfs.OpTruncate | crashfs.OpDatasync | crashfs.OpCreate | crashfs.OpMkdir |
	crashfs.OpRename | crashfs.OpRemove | crashfs.OpSymlink | crashfs.OpSyncDir

// sched lets the driver of a workload choose the order in which concurrent goroutines change the file system: each such
// operation waits for release. It needs a synctest bubble, which tells when all goroutines are blocked.
type sched struct {
	mu     sync.Mutex
	parked []*parkedOp
	busy   map[string]bool
	open   bool
	err    error
}

type parkedOp struct {
	op   crashfs.Op
	key  string
	goOn chan struct{}
}

func newSched(fs *crashfs.FS) *sched {
	s := &sched{busy: map[string]bool{}}
	fs.Inject(crashfs.Fault{Ops: mutating, Delay: s.park})
	return s
}

func (s *sched) park(op crashfs.Op) {
	p := &parkedOp{op: op, key: fmt.Sprintf("%s %d %012d %d", stable(op.Path), op.Kind, op.Off, op.Len), goOn: make(chan struct{})}
	s.mu.Lock()
	if s.open {
		s.mu.Unlock()
		return
	}
	s.parked = append(s.parked, p)
	s.mu.Unlock()
	<-p.goOn
}

// stable returns a path without the random number in the name of a temporary link.
func stable(path string) string {
	dir, temporary, found := strings.Cut(path, "/.tmp.")
	if !found {
		return path
	}
	_, name, _ := strings.Cut(temporary, ".")
	return dir + "/.tmp." + name
}

// settle waits until all goroutines are blocked. It returns the waiting operations in an order that does not depend on
// the runtime.
func (s *sched) settle() []*parkedOp {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.SortFunc(s.parked, func(a, b *parkedOp) int { return cmp.Compare(a.key, b.key) })
	return slices.Clone(s.parked)
}

func (s *sched) release(p *parkedOp) {
	s.mu.Lock()
	s.parked = slices.DeleteFunc(s.parked, func(x *parkedOp) bool { return x == p })
	s.mu.Unlock()
	close(p.goOn)
}

// free releases all goroutines, and lets later operations through.
func (s *sched) free() {
	s.mu.Lock()
	s.open = true
	list := s.parked
	s.parked = nil
	s.mu.Unlock()
	for _, p := range list {
		close(p.goOn)
	}
}

// start runs f as a goroutine of the workload with that name.
func (s *sched) start(name string, f func() error) {
	s.mu.Lock()
	s.busy[name] = true
	s.mu.Unlock()
	go func() {
		err := f()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.busy[name] = false
		if err != nil && s.err == nil {
			s.err = fmt.Errorf("%s: %w", name, err)
		}
	}()
}

func (s *sched) running(names ...string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(names, func(n string) bool { return s.busy[n] })
}

func (s *sched) anyRunning() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.busy {
		if b {
			return true
		}
	}
	return false
}

func (s *sched) failed() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// finish lets all goroutines run to their end.
func (s *sched) finish(t testing.TB) {
	t.Helper()
	s.free()
	for range 100 {
		synctest.Wait()
		if !s.anyRunning() {
			return
		}
		time.Sleep(time.Second) // in time of the bubble
	}
	t.Fatal("a goroutine of the workload does not end")
}
