//go:build e2e

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// files records which files a filesystem must contain: name -> seed of the content.
type files struct {
	t   testing.TB
	rnd *rand.Rand

	mu        sync.Mutex
	confirmed map[string]uint64
	next      int
}

func newFiles(t testing.TB) *files {
	return &files{t: t, rnd: rig.Seeded(t), confirmed: map[string]uint64{}}
}

// data returns the content of a file.
func data(seed uint64) []byte {
	rnd := rand.New(rand.NewPCG(seed, 2))
	p := make([]byte, 1+rnd.IntN(48<<10))
	for i := range p {
		p[i] = byte(rnd.Uint32())
	}
	return p
}

// known writes files that mke2fs -d copies into the filesystem.
func (f *files) known(dir string, n int) {
	f.t.Helper()
	for range n {
		name, seed := f.name()
		if err := os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o700); err != nil {
			f.t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), data(seed), 0o600); err != nil {
			f.t.Fatal(err)
		}
		f.confirmed[name] = seed
	}
}

func (f *files) name() (string, uint64) {
	f.next++
	return fmt.Sprintf("d%02d/file-%06d", f.next%7, f.next), f.rnd.Uint64()
}

// write creates a file and returns nil after fsync has confirmed the file and its directory entry.
func (f *files) write(root string) error {
	name, seed := f.name()
	path := filepath.Join(root, name)
	if err := os.Mkdir(filepath.Dir(path), 0o700); err == nil {
		if err := rig.SyncPath(root); err != nil {
			return err
		}
	} else if !errors.Is(err, os.ErrExist) {
		return err
	}
	o, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = o.Write(data(seed))
	if err == nil {
		err = o.Sync()
	}
	if err = errors.Join(err, o.Close()); err != nil {
		return err
	}
	if err := rig.SyncPath(filepath.Dir(path)); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.confirmed[name] = seed
	return nil
}

func (f *files) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.confirmed)
}

// check reads every confirmed file and compares its content.
func (f *files) check(root string) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	bad := 0
	for name, seed := range f.confirmed {
		got, err := os.ReadFile(filepath.Join(root, name))
		if err == nil && !bytes.Equal(got, data(seed)) {
			err = fmt.Errorf("%s: the content differs from what fsync has confirmed", name)
		}
		if err != nil {
			bad++
			if bad <= 5 {
				f.t.Error(err)
			}
		}
	}
	if bad > 0 {
		f.t.Fatalf("%d of %d confirmed files are lost or damaged", bad, len(f.confirmed))
	}
}

// writer creates files until it is stopped or the filesystem fails.
type writer struct {
	f    *files
	stop chan struct{}
	done chan struct{}
	err  error
}

func (f *files) start(root string) *writer {
	w := &writer{f: f, stop: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(w.done)
		for {
			select {
			case <-w.stop:
				return
			default:
			}
			if w.err = f.write(root); w.err != nil {
				return
			}
		}
	}()
	return w
}

// end stops the writer and returns the error of its last file.
func (w *writer) end() error {
	close(w.stop)
	<-w.done
	return w.err
}

// more waits for n further files.
func (w *writer) more(on *rig.Node, n int) {
	on.T.Helper()
	before := w.f.count()
	on.WaitFor("the writer makes progress", func() bool {
		select {
		case <-w.done:
			on.T.Fatalf("the writer has failed: %v", w.err)
		default:
		}
		return w.f.count() >= before+n
	})
}

// ext4Cluster returns two nodes. hosta has a resource whose disk holds an ext4 filesystem with known files.
func ext4Cluster(t *testing.T, size int64) (a, b *rig.Node, f *files) {
	t.Helper()
	rig.NeedBlockLayer(t)
	c := rig.NewCluster(t, 2)
	a, b = c.Nodes[0], c.Nodes[1]
	f = newFiles(t)
	known := a.Path("known")
	f.known(known, 60)
	disk := a.Disk("disk", size)
	rig.Tool(t, "mke2fs", "-q", "-F", "-t", "ext4", "-E", "lazy_itable_init=0,lazy_journal_init=0", "-d", known, disk)
	a.CreateResource(disk)
	b.Disk("disk", size)
	return a, b, f
}

// TestExt4 hands a mounted filesystem over to the other node and back. fsck finds it clean, and no file is lost.
func TestExt4(t *testing.T) {
	t.Parallel()
	a, b, f := ext4Cluster(t, 96*rig.MiB)
	m := rig.MountOn(a)
	f.check(m.Dir)

	w := f.start(m.Dir)
	b.JoinResource(b.Path("disk")) // syncs while files are written
	w.more(a, 20)
	if err := w.end(); err != nil {
		t.Fatal(err)
	}
	// A handover fails while the device is in use.
	if _, stderr, code := b.Try("primary", "r0"); code != 1 || !strings.Contains(stderr, "in use") {
		t.Errorf("primary on %s while %s has it mounted: exit code %d: %s", b.Name, a.Name, code, stderr)
	}
	m.Umount()

	for _, step := range []struct{ from, to *rig.Node }{{a, b}, {b, a}} {
		step.from.Adm("wait-umount", "r0")
		begin := time.Now()
		step.to.Primary()
		t.Logf("handover to %s took %v", step.to.Name, time.Since(begin))
		m = rig.Attach(step.to)
		m.Fsck()
		m.Umount()
		m = rig.MountOn(step.to)
		f.check(m.Dir)
		w = f.start(m.Dir)
		w.more(step.to, 20)
		if err := w.end(); err != nil {
			t.Fatal(err)
		}
		f.check(m.Dir)
		m.Umount()
	}
	if _, err := os.Stat(b.Socket("r0")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the device of %s is still there after the handover: %v", b.Name, err)
	}
}

// rounds returns how many times each side is killed.
func rounds(t *testing.T) int {
	if testutil.SoakTime(t) > 0 {
		return 10
	}
	return 3
}

// TestExt4Kills kills marsd on both nodes at random moments while files are written. hosta must have every file that
// fsync has confirmed after the restart of marsd, and hostb after a handover.
func TestExt4Kills(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b, f := ext4Cluster(t, 256*rig.MiB)
	b.JoinResource(b.Path("disk"))
	rnd := rig.Seeded(t)
	n, until := rounds(t), time.Now().Add(testutil.SoakTime(t))
	for round := 0; round < n || time.Now().Before(until); round++ {
		m := rig.MountOn(a)
		f.check(m.Dir)
		w := f.start(m.Dir)
		w.more(a, 1+rnd.IntN(15))

		b.Kill()
		w.more(a, 1+rnd.IntN(10))
		b.Start()
		w.more(a, rnd.IntN(10))

		// A random moment, not only between two files.
		time.Sleep(time.Duration(rnd.IntN(30_000)) * time.Microsecond)
		a.Kill()
		if err := w.end(); err == nil {
			t.Log("the writer was between two files when marsd was killed")
		}
		m.TearDown()
		a.Start()
		a.Adm("wait-resource", "r0", "is-device")
		if f.count() > 2500 {
			break // the filesystem is nearly full
		}
	}
	m := rig.MountOn(a) // mounting replays the journal of the filesystem
	f.check(m.Dir)
	m.Umount()
	m = rig.Attach(a)
	m.Fsck()
	m.Release()
	t.Logf("%d confirmed files", f.count())

	a.Adm("wait-umount", "r0")
	b.Primary()
	m = rig.Attach(b)
	m.Fsck()
	m.Release()
	m = rig.MountOn(b)
	f.check(m.Dir)
	m.Umount()
}

// TestFilesCheckSees is the negative control of files.check.
func TestFilesCheckSees(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(path string) error{
		"missing":   os.Remove,
		"truncated": func(p string) error { return os.Truncate(p, 0) },
		"altered": func(p string) error {
			b, err := os.ReadFile(p)
			b[len(b)/2] ^= 1
			return errors.Join(err, os.WriteFile(p, b, 0o600))
		},
	} {
		probe := &rig.FatalProbe{TB: quietErrors{t}}
		f := &files{t: probe, rnd: rand.New(rand.NewPCG(1, 1)), confirmed: map[string]uint64{}}
		dir := t.TempDir()
		f.known(dir, 5)
		if err := probe.Catch(func() { f.check(dir) }); err != nil {
			t.Fatalf("check of intact files: %v", err)
		}
		if err := spoil(filepath.Join(dir, "d03/file-000003")); err != nil {
			t.Fatal(err)
		}
		if err := probe.Catch(func() { f.check(dir) }); !errors.Is(err, rig.ErrFatal) {
			t.Errorf("check does not find a %s file", name)
		}
	}
}

// quietErrors discards the errors that check reports before Fatal.
type quietErrors struct{ testing.TB }

func (quietErrors) Error(...any) {}
