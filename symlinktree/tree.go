package symlinktree

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/symlinktree/internal/sorted"
)

// Options are the settings of Open. The zero value is right for marsd, except for Node.
type Options struct {
	FS    vfs.FS       // nil: vfs.OS
	Node  string       // name of this node
	Clock *Clock       // nil: a new one that uses time.Now
	Log   *slog.Logger // nil: discard

	// Create makes the root if it is missing, but not its parents.
	Create bool
	// Passive accepts the disk as it is: an edited link gets no new stamp, and a missing link no tombstone. It is for
	// commands; marsd does both.
	Passive bool
	// ReadOnly prevents all writes. It implies Passive.
	ReadOnly bool
	// Lazy reads a directory only when one of its links is needed, for commands that use a small part of the tree. It
	// implies Passive. Err returns read errors. Rescan can notice a second late that only the time of a link has changed.
	Lazy bool

	// RescanInterval is the time between rescans by Watch, which find changes without an event. Default 60 s. A rescan
	// costs about 3 us for each directory, and as much for each link in a changed one.
	RescanInterval time.Duration
	// PollInterval replaces RescanInterval if the kernel sends no events (no inotify instances left, or another file
	// layer). Default 1 s.
	PollInterval time.Duration
	// VanishDelay is how long a link must be missing before Watch treats it as deleted by an administrator. If other
	// links vanish in this time, they were removed by "rm -rf" or a cleanup job. Default 300 ms.
	VanishDelay time.Duration
}

func (o *Options) setDefaults() {
	o.FS = cmp.Or(o.FS, vfs.OS)
	if o.Clock == nil {
		o.Clock = NewClock(time.Now)
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	o.Passive = o.Passive || o.ReadOnly || o.Lazy
	o.RescanInterval = cmp.Or(max(o.RescanInterval, 0), 60*time.Second)
	o.PollInterval = cmp.Or(max(o.PollInterval, 0), time.Second)
	o.VanishDelay = cmp.Or(max(o.VanishDelay, 0), 300*time.Millisecond)
}

// Tree is the symlink tree in one root directory: the disk, and its copy in memory. All methods may be called
// concurrently. The package comment has the guarantees.
type Tree struct {
	edited atomic.Pointer[func(Entry)] // see OnEdit

	disk         rootDir
	node         string
	clock        *Clock
	log          *slog.Logger
	opt          Options
	passive      bool
	epoch        uint64
	wins         func(a, b Entry) bool // newer, except in tests
	testNotifier notifier              // replaces inotify in tests
	readErr      atomic.Pointer[error]
	compared     pathMap[comparison]
	watcher      atomic.Pointer[watcher] // set while the kernel reports all changes

	// mu serialises everything that changes the disk.
	mu               sync.Mutex
	lostDirs         pathMap[bool]     // missing directories with live links in memory
	durableDirs      pathMap[struct{}] // directories whose names in their parents are durable
	renewed          renewals
	keepsNanoseconds bool // the file system is known to keep nanoseconds
	recheckDirs      bool // a known directory may be missing: check before writing
	purged           purged
	restore          restoreDetector

	top atomic.Pointer[node] // root of the tree in memory; changed only under memMu

	memMu       sync.Mutex // guards top, ring and subs; never held during I/O
	ring        *ring
	subscribers []chan struct{}
}

// tempSeq is the last number in a temporary name, for all trees of the process.
var tempSeq atomic.Uint64

// Open reads the tree in root into memory. The root must be a directory of the calling user; Open sets its mode to
// 0700. The clock observes the stamps of all links. Regular files, names that start with a dot and unknown directories
// are ignored.
func Open(root string, opt Options) (*Tree, error) {
	opt.setDefaults()
	if opt.Node != "" {
		if err := ValidName(opt.Node); err != nil {
			return nil, fmt.Errorf("open tree %s: node: %w", root, err)
		}
	}
	abs, err := filepath.Abs(root)
	if err != nil {
		return nil, fmt.Errorf("open tree %s: %w", root, err)
	}
	t := &Tree{
		disk: rootDir{root: abs, fs: opt.FS, log: opt.Log, readOnly: opt.ReadOnly, pid: strconv.Itoa(os.Getpid())},
		node: opt.Node, clock: opt.Clock, log: opt.Log, opt: opt, passive: opt.Passive, epoch: rand.Uint64() | 1, wins: newer,
		ring: newRing(ringLimit),
	}
	t.disk.exchanger, _ = t.disk.fs.(vfs.Exchanger)
	t.restore.log, t.restore.purged = t.log, &t.purged
	t.top.Store(&node{})
	if err := t.disk.openRoot(opt.Create); err != nil {
		return nil, fmt.Errorf("open tree %s: %w", root, err)
	}
	if err := t.load(); err != nil {
		return nil, fmt.Errorf("open tree %s: %w", root, err)
	}
	return t, nil
}

// Root returns the absolute path of the tree.
func (t *Tree) Root() string { return t.disk.root }

// Node returns the name of this node.
func (t *Tree) Node() string { return t.node }

// Clock returns the Lamport clock of this tree.
func (t *Tree) Clock() *Clock { return t.clock }

// Snapshot returns an immutable view of the memory. It copies nothing.
func (t *Tree) Snapshot() *Snapshot { return &Snapshot{top: t.top.Load()} }

// The methods below read the current Snapshot.

func (t *Tree) Get(path string) (value string, ok bool) { return t.Snapshot().Get(path) }
func (t *Tree) Entry(path string) (Entry, bool)         { return t.top.Load().entry(path) }
func (t *Tree) List(dir string) []Entry                 { return t.Snapshot().List(dir) }
func (t *Tree) Dirs(dir string) []string                { return t.Snapshot().Dirs(dir) }
func (t *Tree) Dir(dir string) []Entry                  { return t.Snapshot().Dir(dir) }
func (t *Tree) RootDigest() [16]byte                    { return t.Snapshot().RootDigest() }
func (t *Tree) DirDigests() map[string][16]byte         { return t.Snapshot().DirDigests() }

// Epoch returns a random number that identifies this Open. Sequence numbers are valid only within one epoch.
func (t *Tree) Epoch() uint64 { return t.epoch }

// Seq returns the number of the latest change of a replicated link.
func (t *Tree) Seq() uint64 {
	t.memMu.Lock()
	defer t.memMu.Unlock()
	return t.ring.seq
}

// Since returns the replicated entries that changed after seq, each path once with its newest value, in the order of
// their newest change. next is the seq for the next call. ok is false if older changes are no longer known: then
// compare digests, and continue from next.
func (t *Tree) Since(seq uint64) (list []Entry, next uint64, ok bool) {
	t.memMu.Lock()
	paths, ok := t.ring.since(seq)
	next = t.ring.seq
	top := t.top.Load()
	t.memMu.Unlock()
	if !ok {
		return nil, next, false
	}
	list = make([]Entry, 0, len(paths))
	for _, p := range paths {
		if e, known := top.entry(p); known {
			list = append(list, e)
		}
	}
	return list, next, true
}

// Subscribe returns a channel that receives a value after changes of the memory, whether they were made here, merged or
// found on the disk. Several changes can cause one value. The function ends the subscription.
func (t *Tree) Subscribe() (<-chan struct{}, func()) {
	ch := make(chan struct{}, 1)
	t.memMu.Lock()
	t.subscribers = append(t.subscribers, ch)
	t.memMu.Unlock()
	return ch, func() {
		t.memMu.Lock()
		t.subscribers = slices.DeleteFunc(t.subscribers, func(c chan struct{}) bool { return c == ch })
		t.memMu.Unlock()
	}
}

// publish applies changes to the memory that are already on the disk.
func (t *Tree) publish(list ...change) {
	if len(list) == 0 {
		return
	}
	t.memMu.Lock()
	defer t.memMu.Unlock()
	t.top.Store(t.top.Load().apply(list))
	for _, c := range list {
		t.renewed.delete(c.Path)
		switch {
		case c.localOnly, !Replicated(c.Path):
		case c.forget:
			t.ring.forget(c.Path)
		default:
			t.ring.add(c.Path)
		}
	}
	t.notifySubscribers()
}

// addDir adds a directory, and missing ones above it, to the memory.
func (t *Tree) addDir(dir string) {
	t.memMu.Lock()
	defer t.memMu.Unlock()
	top := t.top.Load()
	for at := nextDir("", dir); ; at = nextDir(at, dir) {
		if top.lookup(at) == nil {
			top = top.update(at, func(*node) *node { return t.newDir(at) })
		}
		if at == dir {
			break
		}
	}
	t.top.Store(top)
	t.notifySubscribers()
}

// forgetDir removes a directory and all below it from memory. The caller holds mu.
func (t *Tree) forgetDir(dir string) {
	t.memMu.Lock()
	defer t.memMu.Unlock()
	if n := t.top.Load().find(dir); n != nil {
		n.walk(func(n *node) {
			for e := range sorted.All(n.links) {
				t.ring.forget(e.Path)
				t.purged.add(e)
			}
		})
		t.top.Store(t.top.Load().without(dir))
		t.notifySubscribers()
	}
}

func (t *Tree) notifySubscribers() {
	for _, ch := range t.subscribers {
		wait.TrySend(ch)
	}
}

// Keys of log attributes.
const (
	keyPath  = "path"
	keyDir   = "dir"
	keyValue = "value"
	keyStamp = "stamp"
	keyCount = "count"
	keyError = "error"
)
