//go:build e2e

package power

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/e2e/internal/crashdisk"
	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/testutil"
)

// fileSystemImage creates a file with an empty file system, and opens it.
func fileSystemImage(t testing.TB, f rig.FileSystem, path string, size int64) *os.File {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)); err != nil {
		t.Fatal(err)
	}
	rig.Tool(t, f.Mkfs[0], append(slices.Clone(f.Mkfs[1:]), path)...)
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return file
}

// power is a node whose /mars and disk are crash disks. This process serves both, so that they have a common history.
type power struct {
	t    testing.TB
	n    *rig.Node
	fs   rig.FileSystem // for /mars
	rec  *crashdisk.Recorder
	mars *rig.Mount // of the running node, later of the node after a cut
	disk *rig.Mount // of the running node
	stop func() error

	watching sync.WaitGroup
	unwatch  chan struct{}
}

// newPower puts n, which must not run yet, onto crash disks. content is the initial content of its disk n.Path("disk").
func newPower(t testing.TB, n *rig.Node, fs rig.FileSystem, content io.Reader, clock func() uint64) *power {
	t.Helper()
	p := &power{t: t, n: n, fs: fs, rec: crashdisk.New(clock), unwatch: make(chan struct{})}
	for name, base := range map[string]io.Reader{"mars": fileSystemImage(t, fs, n.Path("mars.img"), fs.Size), "disk": content} {
		if err := p.rec.AddDisk(name, base); err != nil {
			t.Fatal(err)
		}
	}
	socket := n.Path("crash.sock")
	p.stop = serveCrashDisks(t, p.rec, socket)
	uri := func(disk string) string { return "nbd+unix:///" + disk + "?socket=" + socket }
	p.mars = rig.FuseFile(t, uri("mars"), n.Root(), n.Path("fuse-mars"))
	attachLoop(p.mars, fs, p.mars.File)
	mountLoop(p.mars, fs)
	p.disk = rig.FuseFile(t, uri("disk"), n.Path("unused"), n.Path("fuse-disk"))
	if err := errors.Join(os.Chmod(n.Root(), 0o700), os.Symlink(p.disk.File, n.Path("disk"))); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.End) // stops marsd before the file systems are unmounted
	return p
}

// begin creates the cluster and the resource.
func (p *power) begin() {
	p.t.Helper()
	p.n.Adm("create-cluster", "--ip="+p.n.Addr)
	p.n.Start()
	p.n.CreateResource(p.n.Path("disk"))
}

// watch records new logs and changed links of r0 as marks in the history.
func (p *power) watch() {
	dir := filepath.Join(p.n.Root(), "resource-r0")
	p.watching.Go(func() {
		known := map[string]string{}
		tick := time.NewTicker(3 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-p.unwatch:
				return
			case <-tick.C:
			}
			list, _ := os.ReadDir(dir)
			for _, e := range list {
				to, _ := os.Readlink(filepath.Join(dir, e.Name()))
				if old, ok := known[e.Name()]; !ok || old != to {
					known[e.Name()] = to
					p.rec.Mark(e.Name() + " " + to)
				}
			}
		}
	})
}

// interesting reports whether power cuts near a mark are worthwhile: rotations and published positions.
func interesting(text string) bool {
	for _, word := range []string{"log-", "version-", "replay-", "rotated ", "maxnr"} {
		if strings.HasPrefix(text, word) {
			return true
		}
	}
	return false
}

// end kills marsd and returns the history. For the checks after the cuts the node uses programs without the race
// detector, except in a soak: each cut needs two starts.
func (p *power) end() *crashdisk.History {
	p.t.Helper()
	h := p.rec.History()
	close(p.unwatch)
	p.watching.Wait()
	p.n.Kill()
	p.n.Bin = rig.Bin
	if testutil.SoakTime(p.t) == 0 {
		p.n.Bin = rig.PlainBin(p.t)
	}
	p.mars.Umount()
	p.disk.Release()
	if err := p.stop(); err != nil {
		p.t.Fatal(err)
	}
	if err := os.Remove(p.n.Path("disk")); err != nil {
		p.t.Fatal(err)
	}
	return h
}

// restore gives the node the disks of a cut. marsd does not run yet.
func (p *power) restore(s *crashdisk.State) {
	p.t.Helper()
	img := p.n.Path("mars.img")
	if err := errors.Join(s.WriteFile("mars", img), s.WriteFile("disk", p.n.Path("disk"))); err != nil {
		p.t.Fatal(err)
	}
	p.mars = loopMount(p.t, p.fs, img, p.n.Root())
	p.t.Cleanup(p.n.End) // stops marsd before the file system is unmounted
}

// drop kills marsd after the check of a cut and unmounts /mars.
func (p *power) drop() {
	p.t.Helper()
	if p.n.Running() {
		p.n.Kill()
	}
	p.mars.Umount()
}

// loopMount mounts an image; the file system replays its journal.
func loopMount(t testing.TB, fs rig.FileSystem, img, dir string) *rig.Mount {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	m := &rig.Mount{T: t, Dir: dir, Fuse: img}
	attachLoop(m, fs, img)
	t.Cleanup(m.TearDown)
	mountLoop(m, fs)
	return m
}

// recoverLimit is the time limit for a node to recover by itself.
const recoverLimit = time.Minute

// await waits for a condition and returns an error after recoverLimit. It does not fail the test, because some nodes are
// expected to be broken.
func (p *power) await(what string, cond func() bool) error {
	for end := time.Now().Add(testutil.Extended(recoverLimit)); !cond(); time.Sleep(5 * time.Millisecond) {
		if !p.n.Running() {
			return fmt.Errorf("%s: marsd has ended: %v\n%s", what, p.n.Process.Wait(), p.n.LogFile().Tail(10))
		}
		if time.Now().After(end) {
			view, _, _ := p.n.Try("view", "all")
			links, _ := rig.TryTool(p.t, "ls", "-lR", filepath.Join(p.n.Root(), "resource-r0"))
			return fmt.Errorf("%s: not within %v\n%s%s%s", what, recoverLimit, view, links, p.n.LogFile().Tail(10))
		}
	}
	return nil
}

// boot starts marsd and reads its device, which must appear without an operator.
func (p *power) boot(size int64) ([]byte, error) {
	p.t.Helper()
	p.n.StartNoWait()
	var c *nbdclient.Client
	err := p.await("the device appears", func() (ok bool) {
		if strings.Contains(p.n.Res("actual-"+p.n.Name+"/reason-inf-primary"), "awaits-contact") {
			p.n.ConsentToStart() // its peer is down, and was not promoted
		}
		var err error
		c, err = nbdclient.Dial(context.Background(), nbdclient.Options{Network: "unix", Address: p.n.Socket("r0"), Export: "r0"})
		return err == nil
	})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	img := make([]byte, size)
	if _, err := c.ReadAt(img, 0); err != nil {
		return nil, fmt.Errorf("read the device: %w", err)
	}
	return img, nil
}

// settled waits until everything is written back, and compares the disk with img. Then it kills and starts marsd again,
// which must not change the device.
func (p *power) settled(img []byte) error {
	n := p.n
	var last string
	err := p.await("everything is written back", func() bool {
		last = n.Res("replay-" + n.Name)
		r, v := strings.Split(last, ","), strings.Split(rig.HighestVersion(n, n.Name), ",")
		return len(r) == 3 && len(v) >= 3 && r[0] == v[1] && r[1] == strings.SplitN(v[2], ":", 2)[0] && r[2] == "0"
	})
	if err != nil {
		return fmt.Errorf("%w; the replay position is %s", err, last)
	}
	if !bytes.Equal(rig.ReadFile(p.t, n.Path("disk")), img) {
		return errors.New("after writeback the disk differs from the device")
	}
	if code := n.Link("resource-r0/actual-" + n.Name + "/replay-code"); code != "" && code[0] == '-' {
		return fmt.Errorf("replay-code is %s, which reports an error", code)
	}
	n.Kill()
	again, err := p.boot(int64(len(img)))
	if err != nil {
		return fmt.Errorf("second start: %w", err)
	}
	if !bytes.Equal(again, img) {
		return errors.New("a second start has changed the device")
	}
	return nil
}

// logNumber returns the highest log number in the tree.
func (p *power) logNumber() int {
	logs, _ := filepath.Glob(filepath.Join(p.n.Root(), "resource-r0", "log-*"))
	best := 0
	for _, l := range logs {
		nr, _ := strconv.Atoi(strings.Split(filepath.Base(l), "-")[1])
		best = max(best, nr)
	}
	return best
}

// logIsFilled reports whether the last log ends with zeroes that marsd has written in advance.
func (p *power) logIsFilled() bool {
	logs, _ := filepath.Glob(filepath.Join(p.n.Root(), "resource-r0", "log-*"))
	if len(logs) == 0 {
		return false
	}
	b, _ := os.ReadFile(slices.Max(logs))
	return len(b) >= 4096 && !slices.ContainsFunc(b[len(b)-4096:], func(c byte) bool { return c != 0 })
}

// indexes returns n ascending indexes in [lo, hi]: half of them near interesting marks, the others random.
func indexes(h *crashdisk.History, rnd *rand.Rand, lo, hi, n int) []int {
	near := h.Near(lo, hi, 5, interesting)
	var list []int
	for range n - min(n/2, len(near)) {
		list = append(list, lo+rnd.IntN(hi-lo+1))
	}
	rnd.Shuffle(len(near), func(i, k int) { near[i], near[k] = near[k], near[i] })
	list = append(list, near[:min(n/2, len(near))]...)
	slices.Sort(list)
	return list
}
