package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/packetpath"
	"mars/internal/testkit/realnode"
)

// smallCluster is a cluster with the primary a and the replica b in the east, and the replica far in the west.
type smallCluster struct {
	o         options
	table     *table
	size      int64 // of the device
	bin       string
	dir       string
	path      *packetpath.Path
	a, b, far *marsNode
	mounts    []string
	lastSeed  byte // of the last burst
}

// prepare creates the machines. Call remove also after an error.
func (c *smallCluster) prepare(bin string) (err error) {
	c.bin = bin
	c.size = 8 * c.o.absenceRoot
	c.path = packetpath.New("cubic")
	c.dir, err = tempIn(c.o, "absence")
	if err != nil {
		return err
	}
	var errA, errB, errFar error
	c.a, errA = c.newNode(bin, "nodea", packetpath.East)
	c.b, errB = c.newNode(bin, "nodeb", packetpath.East)
	c.far, errFar = c.newNode(bin, "nodec", packetpath.West)
	return errors.Join(errA, errB, errFar)
}

func (c *smallCluster) newNode(bin, name string, site packetpath.Site) (*marsNode, error) {
	host, err := c.path.Add(site)
	if err != nil {
		return nil, err
	}
	n, err := newMarsNode(bin, filepath.Join(c.dir, name), name, "127.0.0.1", filepath.Join(c.dir, "secret"))
	if err != nil {
		return nil, err
	}
	n.Addr = host.Addr
	n.Enter = host.Enter()
	return n, nil
}

func (c *smallCluster) remove() (err error) {
	for _, n := range []*marsNode{c.a, c.b, c.far} {
		if n != nil && n.proc != nil {
			n.proc.Kill()
		}
	}
	c.path.Close()
	for _, dir := range c.mounts {
		err = errors.Join(err, syscall.Unmount(dir, syscall.MNT_DETACH))
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}

// shrinkRoots gives nodes a small /mars.
func (c *smallCluster) shrinkRoots(nodes ...*marsNode) step {
	return func(context.Context) error {
		for _, n := range nodes {
			if err := syscall.Mount("mars", n.Root(), "tmpfs", 0, fmt.Sprintf("size=%d,mode=700", c.o.absenceRoot)); err != nil {
				return fmt.Errorf("mount a small /mars: %w", err)
			}
			c.mounts = append(c.mounts, n.Root())
		}
		return nil
	}
}

// form creates the cluster, and r0 on empty disks.
func (c *smallCluster) form(ctx context.Context) error {
	for _, n := range []*marsNode{c.a, c.b, c.far} {
		if _, err := n.SparseDisk("disk", c.size); err != nil {
			return err
		}
	}
	if err := c.a.create(ctx); err != nil {
		return err
	}
	return errors.Join(c.b.follow(ctx, c.a), c.far.follow(ctx, c.a))
}

// hotBytes is the length of the range that a flood overwrites again and again.
func (c *smallCluster) hotBytes() int64 { return c.o.absenceRoot / 4 }

// flood writes ten times /mars, and describes the outcome. Each burst has the full speed of the primary. The next one
// begins when the followers have it, because no /mars is enough for members that are slower for ever.
func (c *smallCluster) flood(outcome *string, followers ...*marsNode) step {
	return func(ctx context.Context) error {
		total := 10 * c.o.absenceRoot
		began := time.Now()
		for burst := range total / c.hotBytes() {
			if err := c.burst(ctx, byte(burst), followers...); err != nil {
				return err
			}
		}
		*outcome = fmt.Sprintf("no emergency mode at %.0f MiB/s", inMiB(total)/time.Since(began).Seconds())
		return nil
	}
}

// burst overwrites the hot range with data that the seed determines, and waits for the followers. Emergency mode is an
// error.
func (c *smallCluster) burst(ctx context.Context, seed byte, followers ...*marsNode) error {
	const piece = 1 << 20
	c.lastSeed = seed
	data := make([]byte, c.hotBytes())
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data) // it never fails
	client, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: c.a.Socket("r0")})
	if err != nil {
		return err
	}
	for off := 0; off < len(data) && err == nil; off += piece {
		err = client.Write(ctx, data[off:min(off+piece, len(data))], int64(off))
	}
	if err := errors.Join(err, client.Flush(ctx), client.Close(), c.a.drain(ctx)); err != nil {
		return err
	}
	if strings.Contains(c.a.LogFile().Text(), "bypass log") {
		return fmt.Errorf("the primary has entered emergency mode:\n%s", c.a.LogFile().Tail(30))
	}
	for _, n := range followers {
		if err := n.reaches(c.a)(ctx); err != nil {
			return err
		}
	}
	return nil
}

// outdateFar writes twice as much log as /mars can hold. It repeats the last burst, so no further blocks differ.
func (c *smallCluster) outdateFar(ctx context.Context) error {
	for range 2 * c.o.absenceRoot / c.hotBytes() {
		if err := c.burst(ctx, c.lastSeed, c.b); err != nil {
			return err
		}
	}
	return nil
}

// equal checks that a replica has the content of the primary.
func (c *smallCluster) equal(n *marsNode) step {
	return func(context.Context) error { return realnode.CompareDisks(c.a.disk, n.disk) }
}
