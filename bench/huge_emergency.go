package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"

	"mars/internal/testkit/realnode"
)

const emergencyWrites = 1000

// emergencies measures how much a replica compares if marsd has ended in emergency mode.
func (r *hugeRun) emergencies(ctx context.Context, bin string) error {
	stopped, err := r.comparedAfter(ctx, bin, r.stop)
	if err != nil {
		return fmt.Errorf("huge-emergency with a stop: %w", err)
	}
	r.row("compared after emergency mode and a restart, MiB for each write", inMiB(stopped)/emergencyWrites, 1,
		fmt.Sprintf("%.0f MiB for %d writes", inMiB(stopped), emergencyWrites))
	killed, err := r.comparedAfter(ctx, bin, r.kill)
	if err != nil {
		return fmt.Errorf("huge-emergency with a kill: %w", err)
	}
	r.row("compared after a kill instead, GiB more", float64(killed-stopped)/(1<<30), 16, fmt.Sprintf("%.0f MiB", inMiB(killed)))
	return nil
}

// announced finds the bytes to compare in the output of invalidate.
var announced = regexp.MustCompile(`(?:at most|all) (\d+) `)

// comparedAfter writes in emergency mode, ends and starts the primary, and returns the bytes that the resync covers.
// The disks are sparse files, so that a comparison of everything ends, too.
func (r *hugeRun) comparedAfter(ctx context.Context, bin string, end func(*marsNode)) (int64, error) {
	dir := filepath.Join(r.o.dir, "emergency")
	defer os.RemoveAll(dir)
	a, errA := newSparseNode(bin, filepath.Join(dir, "a"), "nodea", r.o.hugeSize)
	b, errB := newSparseNode(bin, filepath.Join(dir, "b"), "nodeb", r.o.hugeSize)
	if err := errors.Join(errA, errB); err != nil {
		return 0, err
	}
	if err := syscall.Mount("mars", a.Root(), "tmpfs", 0, "size=256M,mode=700"); err != nil {
		return 0, fmt.Errorf("mount a small /mars: %w", err)
	}
	defer syscall.Unmount(a.Root(), syscall.MNT_DETACH)
	defer r.kill(a)
	defer r.kill(b)
	a.Args, b.Secret = []string{"--emergency-hold=1s"}, a.Secret
	filler := filepath.Join(a.Root(), "filler")
	if err := inOrder(ctx, a.create, a.command("set-auto-resync", "r0", "off"),
		func(ctx context.Context) error { return b.follow(ctx, a) }, a.writeScattered(1, smallBlock, 1), b.reaches(a),
		func(context.Context) error { return fillFileSystem(filler) }, a.shows("is-emergency", "1"),
		func(ctx context.Context) error { return a.Scatter(ctx, "r0", emergencyWrites, smallBlock, 2) }); err != nil {
		return 0, err
	}
	end(a)
	if err := inOrder(ctx, a.daemon, func(context.Context) error { return errors.Join(a.await(), os.Remove(filler)) },
		a.shows("is-emergency", "0"), a.writeScattered(1, smallBlock, 3), b.command("wait-cluster"), b.rests); err != nil {
		return 0, err
	}
	said, err := b.adm(ctx, "invalidate", "r0")
	amount := announced.FindStringSubmatch(said)
	if amount == nil {
		return 0, errors.Join(err, fmt.Errorf("invalidate names no amount: %s", said))
	}
	if err := errors.Join(b.reaches(a)(ctx), realnode.CompareDisks(a.disk, b.disk)); err != nil {
		return 0, err
	}
	return strconv.ParseInt(amount[1], 10, 64)
}

// fillFileSystem writes a file that leaves room for links, and none for logs.
func fillFileSystem(path string) error {
	const room = 1500 << 10
	var fs syscall.Statfs_t
	if err := syscall.Statfs(filepath.Dir(path), &fs); err != nil {
		return err
	}
	return makeDisk(path, int64(fs.Bavail)*int64(fs.Bsize)-room)
}
