package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"mars/internal/storage/snapshot"
	"mars/internal/sys/nbdclient"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

const (
	smallBlock = 4096
	hotDeltas  = 64   // so many periods overwrite each hot block once, on average
	fileBlocks = 16   // the data lies in extents of this length
	sampleSize = 4096 // blocks that a measurement reads
	changeSize = 1024 // blocks that change before a backup or a rollback
)

// agedNode is a primary with a long recovery window. Its data is scattered over the first half of the device; the rest
// is free.
type agedNode struct {
	*marsNode
	o        options
	size     int64
	calendar *realnode.Calendar
	loop     string
	random   *rand.Rand

	// Offsets of blocks. The recorded writes overwrite hot ones, and never cold ones; free ones have no data.
	hot, cold, free []int64
	versions        map[int64]uint64 // how often a block was written
}

func newAgedNode(o options, size int64) *agedNode {
	n := &agedNode{o: o, size: size &^ (1<<20 - 1), random: rand.New(rand.NewPCG(1, 1)), versions: make(map[int64]uint64)}
	used := n.scattered(0, sampleSize+max(hotDeltas*o.hugeWrites, sampleSize), fileBlocks)
	n.cold = used[:sampleSize]
	n.hot = used[sampleSize:]
	n.free = n.scattered(n.size/2, sampleSize, 1)
	return n
}

// scattered returns count blocks in random order. They form extents all over the half of the device from start on.
func (n *agedNode) scattered(start int64, count, extent int) (blocks []int64) {
	stride := n.size / 2 / smallBlock / int64(count/extent)
	for i := range int64(count / extent) {
		first := i*stride + int64(n.random.Float64()*float64(stride-int64(extent)))
		for k := range int64(extent) {
			blocks = append(blocks, start+(first+k)*smallBlock)
		}
	}
	n.random.Shuffle(len(blocks), func(i, k int) { blocks[i], blocks[k] = blocks[k], blocks[i] })
	return blocks
}

// prepare creates the directories, the calendar and the disk. Call remove also after an error.
func (n *agedNode) prepare(bin string) (err error) {
	if n.marsNode, err = newSparseNode(bin, filepath.Join(n.o.dir, fmt.Sprint("huge-", n.size>>30)), "nodea", n.size); err != nil {
		return err
	}
	if n.calendar, err = realnode.NewCalendar(n.Path("calendar")); err != nil {
		return err
	}
	n.Env, n.Args = []string{n.calendar.Env()}, []string{fmt.Sprintf("--pools=fast dir=%s limit=%d", n.Path("pool"), 2*n.size)}
	if !n.o.hugeFiles {
		out, err := exec.Command("losetup", "--find", "--show", n.disk).CombinedOutput()
		if err != nil {
			return fmt.Errorf("losetup (-huge-files needs no loop device): %w\n%s", err, out)
		}
		n.loop = strings.TrimSpace(string(out))
		n.disk = n.loop
	}
	return os.Mkdir(n.Path("pool"), 0o700)
}

// newSparseNode creates a node with an empty disk.
func newSparseNode(bin, dir, name string, size int64) (*marsNode, error) {
	n, err := newMarsNode(bin, dir, name, testutil.Loopback(), filepath.Join(dir, "secret"))
	if err == nil {
		n.disk, err = n.SparseDisk("disk", size)
	}
	return n, err
}

// remove undoes prepare.
func (n *agedNode) remove() {
	if n.loop != "" {
		if out, err := exec.Command("losetup", "--detach", n.loop).CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "bench: detach %s: %v\n%s", n.loop, err, out)
		}
	}
	if n.calendar != nil {
		n.calendar.Close()
	}
	if n.marsNode != nil {
		os.RemoveAll(n.Dir)
	}
}

// age creates the resource, trims it as mkfs does, and writes its data. Then it overwrites hot blocks hour by hour.
func (n *agedNode) age(ctx context.Context) error {
	usual := n.Args
	n.Args = append(n.Args, "--writeback-age=10ms", "--publish-interval=10ms") // a base snapshot needs a writeback
	defer func() { n.Args = usual }()
	err := inOrder(ctx, n.create, n.trimFrom(0), n.write(n.cold), n.write(n.hot), n.writeBack,
		n.command("set-retention", "r0", fmt.Sprint(n.o.hugePeriods+24, "h")), n.hasPoints(1), n.command("mark", "r0", "oldest"))
	nextHour := func(context.Context) error { n.calendar.Skip(time.Hour); return nil }
	for hour := 1; hour <= n.o.hugePeriods && err == nil; hour++ {
		err = inOrder(ctx, n.change(n.o.hugeWrites), nextHour, n.hasPoints(hour+1))
	}
	return err
}

// hasPoints waits until the recovery window has at least so many base snapshots.
func (n *agedNode) hasPoints(count int) step {
	return func(context.Context) error {
		return n.proc.Await(time.Minute, fmt.Sprintf("the recovery window has %d base snapshots", count), func() bool {
			line, _ := snapshot.ReadTimeline(vfs.OS, n.stateDir()) // an error leaves it empty
			return len(line.Points) >= count
		})
	}
}

// withClient runs f on a connection to a device.
func (n *agedNode) withClient(device string, f func(context.Context, *nbdclient.Client) error) step {
	return func(ctx context.Context) error {
		c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: n.Socket(device)})
		if err != nil {
			return err
		}
		return errors.Join(f(ctx, c), c.Close())
	}
}

// blockData returns the incompressible content of one version of a block.
func blockData(off int64, version uint64) []byte {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], uint64(off))
	binary.LittleEndian.PutUint64(seed[8:], version)
	data := make([]byte, smallBlock)
	_, _ = rand.NewChaCha8(seed).Read(data) // it never fails
	return data
}

// write writes the next version of blocks, and flushes them.
func (n *agedNode) write(blocks []int64) step {
	return n.withClient("r0", func(ctx context.Context, c *nbdclient.Client) error {
		var writes []step
		for _, off := range blocks {
			n.versions[off]++
			data := blockData(off, n.versions[off])
			writes = append(writes, func(ctx context.Context) error { return c.Write(ctx, data, off) })
		}
		return errors.Join(together(ctx, writes...), c.Flush(ctx))
	})
}

// change overwrites so many different hot blocks.
func (n *agedNode) change(count int) step {
	var blocks []int64
	for _, i := range n.random.Perm(len(n.hot))[:count] {
		blocks = append(blocks, n.hot[i])
	}
	return n.write(blocks)
}

// read reads blocks one by one, and checks their versions.
func (n *agedNode) read(device string, blocks []int64, version func(off int64) uint64) step {
	return n.withClient(device, func(ctx context.Context, c *nbdclient.Client) error {
		data := make([]byte, smallBlock)
		for _, off := range blocks {
			if err := c.Read(ctx, data, off); err != nil {
				return err
			}
			if !bytes.Equal(data, blockData(off, version(off))) {
				return fmt.Errorf("%s has wrong data at %d", device, off)
			}
		}
		return nil
	})
}

func firstVersion(int64) uint64 { return 1 }

func (n *agedNode) lastVersion(off int64) uint64 { return n.versions[off] }

// trimFrom trims the device from an offset on, in requests as large as those of the kernel.
func (n *agedNode) trimFrom(start int64) step {
	const length = 2 << 30
	return n.withClient("r0", func(ctx context.Context, c *nbdclient.Client) (err error) {
		for off := start; off < n.size && err == nil; off += length {
			err = c.Trim(ctx, off, min(length, n.size-off))
		}
		return errors.Join(err, c.Flush(ctx))
	})
}
