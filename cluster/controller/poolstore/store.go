// Package poolstore creates, enlarges and deletes the disks of one pool, so that marsd can treat directories, volume
// groups and thin pools alike.
//
// # Guarantees
//
//   - A new disk reads as zeroes, also if its creation was interrupted and repeated.
//   - The sizes of all disks stay within the limit, except that LVM rounds the last one up to whole extents.
//   - A store sees only the disks that it has made for its node: regular files in a directory of that node, or logical
//     volumes with its tag, whose name is a pool.Name. It changes no other disk.
//   - A store changes nothing while another directory or volume group has replaced the one that it knows.
//   - A missing physical volume stops all changes, but only the disks on it count as failed.
//
// # Non-guarantees
//
// Files and thin volumes take their space when they are written. The new part of an enlarged disk can have any content.
package poolstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"mars/cluster/model/pool"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
)

// ErrNoSpace is the error for a disk that does not fit into its pool.
var ErrNoSpace = errors.New("too little space")

// disk is a disk in a pool. Sizes are bytes.
type disk struct {
	size      int64
	allocated int64
	raw       bool // it has not been zeroed completely
	inactive  bool // it has no device
	damaged   bool // a part of it is on storage that is missing
}

// content is what a pool has at one instant.
type content struct {
	id          string // "": the storage has none yet
	mounted     bool   // it is the root of a file system
	unused      bool   // it has never had a disk of this node
	disks       map[pool.Name]disk
	total, free int64 // of the file system, volume group or thin pool
	low         bool  // something other than free space runs out
	incomplete  error // a part of the storage is missing
}

// backend is one kind of pool. Each change is durable when it returns.
type backend interface {
	// scan reads the pool. Of several volume groups with its name it takes the one with this ID.
	scan(ctx context.Context, id string) (content, error)
	// setID gives the storage an ID if scan has found none.
	setID(id string) error
	// activate makes the devices of inactive disks. The failure of one does not stop the others.
	activate(ctx context.Context, names []pool.Name) error
	create(ctx context.Context, n pool.Name, size int64) error
	// zero makes a raw disk read as zeroes. It can take long, and runs concurrently with the other methods.
	zero(ctx context.Context, n pool.Name) error
	grow(ctx context.Context, n pool.Name, size int64) error
	remove(ctx context.Context, n pool.Name) error
	path(n pool.Name) string
}

// Store is a pool on this node. Its methods may be called concurrently for different disks.
type Store struct {
	spec    conf.Pool
	backend *timed
	memory  Memory

	mu      sync.Mutex
	content content // of the last scan
	err     error   // of the last scan

	wasActive     map[pool.Name]bool // the disks that have had a device since the pool was found
	activationErr error              // of the last scan
}

// New returns the store of a node. Call Scan first.
func New(fsys vfs.FS, spec conf.Pool, node string, memory Memory) *Store {
	if spec.Kind == conf.DirPool {
		dir := directory{fsys, filepath.Join(spec.Place, "mars."+node)}
		return &Store{spec: spec, memory: memory, backend: &timed{backend: dir, limit: directoryLimit}}
	}
	group, thin, _ := strings.Cut(spec.Place, "/")
	vg := &volumeGroup{group: group, thin: thin, tag: "mars.node=" + node, devices: "/dev"}
	return &Store{spec: spec, memory: memory, backend: &timed{backend: vg, limit: 2 * lvmTimeout}}
}

// Path returns the path of a disk.
func (s *Store) Path(n pool.Name) string { return s.backend.path(n) }

// Scan reads the pool again. State and Disks report its error.
func (s *Store) Scan(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scan(ctx)
}

// Disks returns the disks of the last scan.
func (s *Store) Disks() (names []pool.Name, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := range s.content.disks {
		names = append(names, n)
	}
	return names, s.err
}

// Lacks reports whether a path names a disk of this pool that the last scan has not found.
func (s *Store) Lacks(path string) bool {
	n, ok := pool.NameOf(path)
	if !ok || path != s.Path(n) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, found := s.content.disks[n]
	return !found && s.err == nil
}

// State returns the status as of the last scan or change.
func (s *Store) State() schema.PoolState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state()
}

// Allocated returns the space that the sparse disks of each replica take, by its ID.
func (s *Store) Allocated() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	sums := make(map[string]int64)
	for n, d := range s.content.disks {
		if s.spec.Kind != conf.LVMPool {
			sums[n.ID] += min(d.size, d.allocated)
		}
	}
	return sums
}

// reservePercent is the largest share of the real space that new replicas leave to the other disks.
const reservePercent = 20

// Reserve returns the real space that new replicas, which are given by their IDs, have to leave to the other disks.
func (s *Store) Reserve(newIDs []string) (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n, d := range s.content.disks {
		if !slices.Contains(newIDs, n.ID) {
			bytes += max(0, d.size-d.allocated)
		}
	}
	return min(bytes, s.content.total/100*reservePercent)
}

// lowPercent is the share of free space below which a pool is low if its disks can still take more than that.
const lowPercent = 10

func (s *Store) state() schema.PoolState {
	c := s.content
	st := schema.PoolState{Kind: s.spec.Kind, Labels: s.spec.Labels, Limit: s.spec.Limit}
	if s.err != nil {
		st.Problem = s.err.Error()
		return st
	}
	var allocated int64
	for _, d := range c.disks {
		st.Used += d.size
		allocated += min(d.size, d.allocated)
	}
	st.Disks = len(c.disks)
	st.Backing = c.free
	st.Limit = cmp.Or(st.Limit, c.free+allocated)
	nearlyFull := c.free < c.total/100*lowPercent
	overcommitted := c.free < st.Used-allocated
	st.Low = c.low || (nearlyFull && overcommitted)
	if !st.Low {
		st.Free = max(0, st.Limit-st.Used)
	}
	if s.spec.Kind == conf.LVMPool {
		st.Free = min(st.Free, c.free)
	}
	return st
}

// Make makes a disk of at least size bytes, or finishes or enlarges the one that exists.
func (s *Store) Make(ctx context.Context, n pool.Name, size int64) error {
	if !n.Valid() || size <= 0 {
		return fmt.Errorf("no disk can have the name %.80q and %d bytes", n, size)
	}
	d, err := s.allocate(ctx, n, size, true)
	if err != nil || !d.raw {
		return err
	}
	defer s.Scan(ctx)
	return s.backend.zero(ctx, n)
}

// Grow enlarges an existing disk to at least size bytes.
func (s *Store) Grow(ctx context.Context, n pool.Name, size int64) error {
	_, err := s.allocate(ctx, n, size, false)
	return err
}

func (s *Store) allocate(ctx context.Context, n pool.Name, size int64, mayCreate bool) (d disk, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := s.content.disks[n]; d.size >= size {
		return d, s.problemOf(n)
	}
	s.scan(ctx)
	d, exists := s.content.disks[n]
	switch free := s.state().Free; {
	case s.err != nil || d.size >= size:
		return d, s.err
	case !exists && !mayCreate:
		return d, fmt.Errorf("the disk %s is missing", s.Path(n))
	case size-d.size > free:
		return d, fmt.Errorf("%w: %d bytes are needed, and %d are free", ErrNoSpace, size-d.size, free)
	case exists:
		err = s.backend.grow(ctx, n, size)
	default:
		err = s.backend.create(ctx, n, size)
	}
	s.scan(ctx)
	return s.content.disks[n], cmp.Or(err, s.err)
}

// Remove deletes a disk. It fails while the disk is open, and does nothing if the store has no such disk.
func (s *Store) Remove(ctx context.Context, n pool.Name) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scan(ctx)
	if _, exists := s.content.disks[n]; !exists || s.err != nil {
		return s.err
	}
	defer s.scan(ctx)
	return s.backend.remove(ctx, n)
}
