package logfile

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"mars/internal/storage/logtail"
	"mars/internal/sys/pagecache"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

var tailLog = Name{Seq: 1, Host: "a"}

// tailPiece is the size of a fetched piece. The first one makes the log busy, so that the others are written directly.
const tailPiece = 300_001

// chainWithTail returns a chain with 8 MiB of memory. Its tests run in fake time, in which nothing expires.
func chainWithTail(t *testing.T, fsys vfs.FS, dir string) *Chain {
	t.Helper()
	c, err := OpenChain(fsys, dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.LimitCache(pagecache.New(16 << 20))
	c.Tail().WantCopies(true)
	return c
}

func tailData(pieces int) []byte {
	p := make([]byte, pieces*tailPiece)
	rand.NewChaCha8([32]byte{}).Read(p)
	return p
}

// fetchInto appends data from off on as a subscription does, and returns how much of it is stored then.
func fetchInto(c *Chain, data []byte, off int64) (stored int64, err error) {
	stored = off
	intake := c.Tail().NewIntake(logtail.IntakeConfig{
		Log:    tailLog,
		Append: c.AppendRaw,
		Urgent: func(int64) bool { return false },
		Stored: func(end int64) { stored = end },
		Failed: func(error) {},
	})
	for piece := range slices.Chunk(data[off:], tailPiece) {
		if err = intake.Add(off, piece); err != nil {
			break
		}
		off += int64(len(piece))
	}
	err = errors.Join(err, intake.Close())
	return stored, err
}

func wantFile(t *testing.T, c *Chain, want []byte) {
	t.Helper()
	got := make([]byte, len(want)+1)
	if n, err := c.ReadAt(tailLog, got, 0); !bytes.Equal(got[:n], want) {
		t.Errorf("the file differs, with %d of %d bytes: %v", n, len(want), err)
	}
}

func TestTailForgetsAChangedFile(t *testing.T) {
	for name, change := range map[string]func(*Chain) error{
		"truncate": func(c *Chain) error { return c.Truncate(tailLog, 100) },
		"mend":     func(c *Chain) error { return c.Mend(tailLog, []byte("sound"), 100) },
		"restore":  func(c *Chain) error { return c.Restore(tailLog, 2*tailPiece) },
		"remove":   func(c *Chain) error { return c.Remove(tailLog) },
		"close":    (*Chain).Close,
		"rewrite": func(c *Chain) error {
			_, err := c.Rewrite(tailLog, 0)
			return err
		},
		"another program": func(c *Chain) error {
			cut := os.Truncate(c.path(tailLog), 100)
			_, err := c.Recheck(tailLog)
			return errors.Join(cut, err)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := chainWithTail(t, nil, t.TempDir())
			if _, err := fetchInto(c, tailData(1), 0); err != nil || len(c.Tail().Held(tailLog)) == 0 {
				t.Fatalf("the piece is not in memory: %v", err)
			}
			if err := change(c); err != nil || len(c.Tail().Held(tailLog)) > 0 {
				t.Errorf("%s: the memory has %v: %v", name, c.Tail().Held(tailLog), err)
			}
		})
	}
}

// Each of the writes of an append fails once. The file has exactly what counts as stored, and the fetch can go on.
func TestTailAfterAFailedAppend(t *testing.T) {
	data := tailData(4)
	for after := range 6 {
		synctest.Test(t, func(t *testing.T) {
			fsys := crashfs.New(1)
			c := chainWithTail(t, fsys, "/")
			fsys.Inject(crashfs.Fault{Ops: crashfs.OpWrite, After: after, Count: 1, Err: syscall.ENOSPC, Short: true})
			stored, err := fetchInto(c, data, 0)
			if !errors.Is(err, syscall.ENOSPC) {
				t.Errorf("write %d: got %v, want its error", after, err)
			}
			wantFile(t, c, data[:stored])
			if _, err := fetchInto(c, data, stored); err != nil {
				t.Error(err)
			}
			wantFile(t, c, data)
		})
	}
}

// checkDirectAppends fetches a log into dir. bypasses: its file system keeps direct writes out of the page cache.
func checkDirectAppends(t *testing.T, dir string, bypasses bool) {
	data := tailData(24)
	synctest.Test(t, func(t *testing.T) {
		c := chainWithTail(t, nil, dir)
		const half = 12 * tailPiece
		if _, err := fetchInto(c, data[:half], 0); err != nil {
			t.Fatal(err)
		}
		if bypasses && testutil.Cached(t, c.path(tailLog)) > half/3 {
			t.Errorf("%d of %d bytes are in the page cache", testutil.Cached(t, c.path(tailLog)), half)
		}
		for off := half; off < len(data); off += tailPiece {
			wantFile(t, c, data[:off]) // the cached end of the file must not hide the next direct write
			if _, err := fetchInto(c, data[:off+tailPiece], int64(off)); err != nil {
				t.Fatal(err)
			}
		}
		_, err := c.SyncRaw(tailLog)
		if err := errors.Join(err, testutil.DropCached(c.path(tailLog))); err != nil {
			t.Fatal(err)
		}
		wantFile(t, c, data)
	})
}

func TestTailIsWrittenDirectly(t *testing.T) { checkDirectAppends(t, t.TempDir(), false) }

// mustRun returns the output of a program.
func mustRun(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.Command(testutil.Program(t, program), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", program, err, out)
	}
	return strings.TrimSpace(string(out))
}

// formattedDisk returns a loop device with sectors of 4,096 bytes.
func formattedDisk(t *testing.T, kind string) string {
	image := filepath.Join(t.TempDir(), "image")
	mustRun(t, "truncate", "--size=320M", image)
	device := mustRun(t, "losetup", "--find", "--show", "--sector-size=4096", image)
	t.Cleanup(func() { mustRun(t, "losetup", "--detach", device) })
	mustRun(t, "mkfs."+kind, "-q", device)
	return device
}

// ramfs has no direct I/O.
func TestDirectAppendsOnFileSystems(t *testing.T) {
	testutil.Long(t)
	if os.Geteuid() != 0 {
		testutil.Skip(t, "mounts need root")
	}
	for kind, onDisk := range map[string]bool{"ext4": true, "xfs": true, "btrfs": true, "tmpfs": false, "ramfs": false} {
		t.Run(kind, func(t *testing.T) {
			source := kind
			if onDisk {
				source = formattedDisk(t, kind)
			}
			dir := t.TempDir()
			mustRun(t, "mount", "-t", kind, source, dir)
			t.Cleanup(func() { testutil.Unmount(t, dir) })
			checkDirectAppends(t, dir, onDisk)
		})
	}
}

var tailMutants = mutants.Group{
	Run:       "^TestTail",
	LongForms: true,
	Mutants: []mutants.Mutant{
		{Name: "the memory outlives a removed file", In: "logfile.Chain.forget", Old: "c.tail.Drop(f.name)", New: "if false { OLD }"},
		{Name: "the memory hides a mended record", In: "logfile.Chain.Mend", Old: "c.tail.Drop(name)", New: "if false { OLD }"},
		{Name: "the last page stays in memory only",
			In: "logfile.chainFile.appendDirect", Old: "rest, err := f.appendCached(", New: "return len(p), nil; OLD"},
		{Name: "a failed direct write counts",
			In: "logfile.chainFile.appendDirect", Old: "return done, err", New: "return len(p), nil; OLD"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, tailMutants)
}
