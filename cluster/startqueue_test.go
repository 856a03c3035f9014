package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mars/cluster/daemon"
	"mars/cluster/daemon/worker"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// slowDisks is a file layer in which it takes time to open a disk.
type slowDisks struct {
	vfs.FS
	prefix string
	delay  time.Duration

	mu     sync.Mutex
	opened map[string]time.Time // when each disk was first opened
}

func (d *slowDisks) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if r, ok := strings.CutPrefix(name, d.prefix); ok {
		d.mu.Lock()
		_, again := d.opened[r]
		if !again {
			d.opened[r] = time.Now()
		}
		d.mu.Unlock()
		if !again {
			time.Sleep(d.delay)
		}
	}
	return d.FS.OpenFile(name, flag, perm)
}

// createMany creates the resources r000 and following, and returns them. Each name is appended to the path of the disk.
func (n *testNode) createMany(count int) (list []symlinktree.Resource) {
	prefix := n.disk
	for i := range count {
		r := fmt.Sprintf("r%03d", i)
		n.disk = prefix + r
		if err := errors.Join(os.WriteFile(n.disk, nil, 0o600), os.Truncate(n.disk, size)); err != nil {
			n.t.Fatal(err)
		}
		n.create(r)
		list = append(list, symlinktree.Resource(r))
	}
	return list
}

// startMany starts a node with resources, and returns when each has begun after the start.
func startMany(t *testing.T, count int, delay time.Duration, prepare func(a *testNode)) map[string]time.Duration {
	a := newTestNodes(t, "a")["a"]
	disks := &slowDisks{FS: a.cfg.FS, prefix: a.disk, delay: delay, opened: make(map[string]time.Time)}
	a.cfg.FS = disks
	a.cfg.Scan = time.Second
	a.createMany(count)
	prepare(a)
	begin := time.Now()
	a.start()
	if err := a.node.AwaitRecovery(t.Context()); err != nil {
		t.Fatal(err)
	}
	disks.mu.Lock()
	defer disks.mu.Unlock()
	if len(disks.opened) < count {
		t.Fatalf("the node has recovered with %d of %d resources", len(disks.opened), count)
	}
	begun := make(map[string]time.Duration)
	for r, at := range disks.opened {
		begun[r] = at.Sub(begin)
	}
	return begun
}

// Resources start a few at a time, except those on which others depend.
func TestStartQueue(t *testing.T) { fakeTime(t, testStartQueue) }

func testStartQueue(t *testing.T) {
	const delay = worker.SlowStart / 2
	count := 2 * worker.StartPlaces()
	confirming, failingOver := fmt.Sprintf("r%03d", count-1), fmt.Sprintf("r%03d", count-2)
	begun := startMany(t, count, delay, func(a *testNode) {
		a.put(schema.SyncMode.Of(symlinktree.Resource(confirming)).To(symlinktree.SyncMode{Members: 1}))
		a.put(schema.AutoFailover.Of(symlinktree.Resource(failingOver)).To(schema.FailoverSettings{Switch: schema.FailoverOn}))
	})
	early := 0
	for _, after := range begun {
		if after < delay {
			early++
		}
	}
	if want := worker.StartPlaces() + 2; early != want || begun[confirming] >= delay || begun[failingOver] >= delay {
		t.Errorf("%d resources have started at once, want %d with the last two: %v", early, want, begun)
	}
}

// Resources that wait for their disks do not keep the others waiting.
func TestSlowStartsFreeTheirPlaces(t *testing.T) { fakeTime(t, testSlowStartsFreeTheirPlaces) }

func testSlowStartsFreeTheirPlaces(t *testing.T) {
	for r, after := range startMany(t, 4*worker.StartPlaces(), 5*worker.SlowStart, func(*testNode) {}) {
		if after >= 3*worker.SlowStart {
			t.Errorf("%s has started after %v", r, after)
		}
	}
}

// Primaries that have all waited for a member continue a few at a time.
func TestStartQueueAfterFirstContact(t *testing.T) { fakeTime(t, testStartQueueAfterFirstContact) }

func testStartQueueAfterFirstContact(t *testing.T) {
	nodes := newTestNodes(t, "a", "b")
	a, b := nodes["a"], nodes["b"]
	a.cfg.FirstContact, a.cfg.Scan = time.Hour, time.Minute
	a.put(schema.Address.Of("b").Path, b.cfg.Bind)
	resources := a.createMany(3 * worker.StartPlaces())
	for _, r := range resources {
		a.put(schema.Disk.Of(r, "b").To(b.disk))
	}
	a.start()
	for _, r := range resources {
		a.awaitLink(schema.IsAttached.Of(r, "a").To(true))
	}
	b.start()
	for _, r := range resources {
		a.awaitLink(schema.DeviceOn.Of(r, "a").To(true))
	}
	running, most := 0, 0
	for line := range strings.Lines(a.logs.String()) {
		switch {
		case !strings.Contains(line, `action="start logging`):
		case strings.Contains(line, "msg=begin"):
			running++
		case strings.Contains(line, "msg=done"):
			running--
		}
		most = max(most, running)
	}
	if most == 0 || most > worker.StartPlaces() {
		t.Errorf("%d resources were promoted at a time, want at most %d", most, worker.StartPlaces())
	}
}

// lateBeatFS delays the next write of the ages of links, which is a part of each heartbeat.
type lateBeatFS struct {
	vfs.FS
	delay atomic.Int64
}

func (l *lateBeatFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if strings.HasSuffix(name, schema.LinkAgesFile.Of("a").Path) {
		time.Sleep(time.Duration(l.delay.Swap(0)))
	}
	return l.FS.OpenFile(name, flag, perm)
}

// A late heartbeat is a fault of the tree only if that takes no other links either.
func TestBusyTreeIsNoFault(t *testing.T) {
	for _, busy := range []bool{false, true} {
		runInFakeTime(t, fmt.Sprint("busy=", busy), func(t *testing.T) {
			const late = 2 * daemon.RootWriteLimit
			files := &lateBeatFS{}
			a, b := newPair(t, func(a, b *testNode) {
				files.FS = a.cfg.FS
				a.cfg.FS = files
				b.cfg.AliveWindow = daemon.RootWriteLimit + time.Second
			})
			b.await("hears a", func() bool { return b.node.peers.Alive()["a"] })
			files.delay.Store(int64(late))
			for i, begin := 0, time.Now(); time.Since(begin) < late; i++ {
				if busy {
					a.node.put("userspace/count", fmt.Sprint(i))
				}
				if !b.node.peers.Alive()["a"] {
					t.Fatal("b takes a for dead")
				}
				time.Sleep(5 * time.Millisecond)
			}
			if reported := strings.Contains(a.logs.String(), "cannot write the tree"); reported == busy {
				t.Errorf("a has reported a fault: %v", reported)
			}
		})
	}
}
