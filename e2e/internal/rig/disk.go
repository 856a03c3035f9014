//go:build e2e

package rig

import (
	crand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// EmptyDisk replaces a disk by an empty one.
func (n *Node) EmptyDisk(path string, size int64) {
	n.T.Helper()
	if err := os.Remove(path); err != nil {
		n.T.Fatal(err)
	}
	n.Disk("disk", size)
}

// SickDisk is a disk that fails on demand: a file behind the error filter of nbdkit, which nbdfuse presents as a file
// again.
type SickDisk struct {
	T       testing.TB
	Path    string // the disk for marsd
	Backing string // the file with its data
	fuse    string
	trigger map[string]string // operation -> file; while it exists, the operation fails
	Cmd     *exec.Cmd
	done    chan struct{}
}

// NewSickDisk creates a disk that works until Fail is called.
func NewSickDisk(n *Node, size int64) *SickDisk { n.T.Helper(); return NewFlakyDisk(n, size, "100%") }

// NewFlakyDisk is NewSickDisk for a disk on which Fail hits only this share of the requests.
func NewFlakyDisk(n *Node, size int64, rate string) *SickDisk {
	n.T.Helper()
	d := &SickDisk{Backing: n.Disk("backing", size), trigger: map[string]string{}}
	args := []string{"--filter=error", "file", d.Backing, "error=EIO"}
	for _, op := range []string{"pread", "pwrite", "zero", "trim"} {
		d.trigger[op] = n.Path("fail-" + op)
		args = append(args, "error-"+op+"-rate="+rate, "error-"+op+"-file="+d.trigger[op])
	}
	d.mount(n, size, args...)
	return d
}

// mount shows the disk that nbdkit serves with these arguments.
func (d *SickDisk) mount(n *Node, size int64, args ...string) {
	n.T.Helper()
	NeedBlockLayer(n.T, "nbdkit")
	d.T = n.T
	d.fuse = n.Path("sick")
	d.done = make(chan struct{})
	d.Path = filepath.Join(d.fuse, "disk")
	if err := os.MkdirAll(d.fuse, 0o700); err != nil {
		n.T.Fatal(err)
	}
	args = append([]string{d.Path, "--command", "nbdkit", "-s", "--exit-with-parent"}, args...)
	d.Cmd = exec.Command("nbdfuse", args...)
	out, err := os.Create(n.Path("sick.log"))
	if err != nil {
		n.T.Fatal(err)
	}
	defer out.Close()
	d.Cmd.Stdout, d.Cmd.Stderr = out, out
	if err := realnode.Spawn(d.Cmd); err != nil {
		n.T.Fatal(err)
	}
	go func() { _ = d.Cmd.Wait(); close(d.done) }()
	n.T.Cleanup(d.remove)
	testutil.WaitFor(n.T, WaitLimit, "nbdfuse shows the disk", func() bool {
		select {
		case <-d.done:
			b, _ := os.ReadFile(n.Path("sick.log"))
			n.T.Fatalf("nbdfuse has ended: %s", b)
		default:
		}
		st, err := os.Stat(d.Path)
		return err == nil && st.Size() == size
	})
}

// Fail lets the given operations of nbdkit's error filter return EIO.
func (d *SickDisk) Fail(ops ...string) {
	d.T.Helper()
	for _, op := range ops {
		if err := os.WriteFile(d.trigger[op], nil, 0o600); err != nil {
			d.T.Fatal(err)
		}
	}
}

// Heal undoes Fail.
func (d *SickDisk) Heal() {
	for _, f := range d.trigger {
		_ = os.Remove(f)
	}
}

// remove unmounts the disk. marsd may still have it open if a test has failed.
func (d *SickDisk) remove() {
	d.Heal()
	if out, err := exec.Command("fusermount3", "-u", "-z", d.fuse).CombinedOutput(); err != nil {
		d.T.Errorf("fusermount3 -u %s: %v: %s", d.fuse, err, out)
	}
	select {
	case <-d.done:
	case <-time.After(10 * time.Second):
		_ = d.Cmd.Process.Kill()
		<-d.done
	}
}

// GrowDisk extends a disk with random data.
func GrowDisk(t testing.TB, path string, from, to int64, content byte) {
	t.Helper()
	var key [32]byte
	key[0] = content
	p := make([]byte, to-from)
	if _, err := rand.NewChaCha8(key).Read(p); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(p, from); err != nil {
		t.Fatal(err)
	}
}

// Disk creates a sparse file that serves as a disk.
func (n *Node) Disk(name string, size int64) string {
	n.T.Helper()
	path, err := n.SparseDisk(name, size)
	if err != nil {
		n.T.Fatal(err)
	}
	return path
}

// RandomDisk creates a disk with random content, which a full sync has to send.
func (n *Node) RandomDisk(name string, size int64) string {
	n.T.Helper()
	path, content := n.Path(name), make([]byte, size)
	_, err := crand.Read(content)
	if err == nil {
		err = os.WriteFile(path, content, 0o600)
	}
	if err != nil {
		n.T.Fatal(err)
	}
	return path
}

// FlipBit inverts one bit of a file, durably.
func FlipBit(t testing.TB, path string, off int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR|os.O_SYNC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err = f.ReadAt(b[:], off); err == nil {
		_, err = f.WriteAt([]byte{b[0] ^ 0x10}, off)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// NewBadSectorDisk returns a disk whose sector at off cannot be read after spoil, until it is written. After
// Fail("remap"), writes leave it unreadable.
func NewBadSectorDisk(n *Node, size, off int64) (d *SickDisk, spoil func()) {
	n.T.Helper()
	d = &SickDisk{Backing: n.Disk("backing", size), trigger: map[string]string{"pread": n.Path("bad-sector")}}
	d.trigger["remap"] = n.Path("no-spare-sector")
	covers := fmt.Sprintf("[ $4 -le %d ] && [ $(($4+$3)) -gt %d ]", off, off)
	d.mount(n, size, "eval", fmt.Sprint("get_size=echo ", size), "flush=true",
		fmt.Sprintf("pread=if [ -e '%s' ] && %s; then echo EIO bad sector >&2; exit 1; fi; dd if='%s' bs=1M skip=$4 count=$3 iflag=skip_bytes,count_bytes status=none",
			d.trigger["pread"], covers, d.Backing),
		fmt.Sprintf("pwrite=dd of='%s' bs=1M seek=$4 oflag=seek_bytes conv=notrunc status=none && if %s && [ ! -e '%s' ]; then rm -f '%s'; fi",
			d.Backing, covers, d.trigger["remap"], d.trigger["pread"]))
	return d, func() { d.Fail("pread") }
}

// Hang stops the process that serves the disk, so that its requests stay unanswered until resume is called.
func (d *SickDisk) Hang() (resume func()) {
	d.T.Helper()
	if !d.signal(syscall.SIGSTOP) {
		d.T.Fatal("nbdfuse has no child that serves the disk")
	}
	resume = func() { d.signal(syscall.SIGCONT) }
	d.T.Cleanup(resume)
	return resume
}

// Die lets all requests fail for good, also those that hang.
func (d *SickDisk) Die() { d.signal(syscall.SIGKILL) }

// signal sends a signal to the process that serves the disk, if that runs.
func (d *SickDisk) signal(s syscall.Signal) (sent bool) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", d.Cmd.Process.Pid))
	for _, path := range lists {
		children, _ := os.ReadFile(path) // the thread may have ended
		for field := range strings.FieldsSeq(string(children)) {
			pid, err := strconv.Atoi(field)
			if err == nil && syscall.Kill(pid, s) == nil {
				sent = true
			}
		}
	}
	return sent
}
