package operation

import (
	"context"
	"strconv"

	"mars/internal/admin/change"
	"mars/internal/admin/control"
	"mars/internal/admin/rules"
	"mars/symlinktree"
)

// publishDiskSize publishes the size of the disk of this node, which may have grown a moment ago. The other members do so when they are
// asked for news.
func publishDiskSize(s *control.Session) error {
	disk, member := s.Tree.Get(s.Res.DataPath(s.Host))
	if !member || s.Host != s.Node {
		return nil
	}
	size, err := s.Env.DiskSize(disk, false)
	if err != nil {
		return nil // marsd publishes the size of a disk that only it can open
	}
	text, path := strconv.FormatInt(size, 10), s.Res.ActSizePath(s.Host)
	if known, _ := s.Tree.Get(path); known == text {
		return nil
	}
	return s.Apply([]change.Op{change.Set(path, text)})
}

// Resize enlarges the resource to wanted bytes; 0: to the size of the smallest disk.
func Resize(ctx context.Context, s *control.Session, wanted int64) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	if _, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil {
		return err
	}
	if err := publishDiskSize(s); err != nil {
		return err
	}
	size, err := rules.CheckResize(s.Tree, s.Res, s.Host, wanted)
	if err != nil {
		return err
	}
	text, when := strconv.FormatInt(size, 10), "now"
	if before, _ := s.Tree.Get(s.Res.SizePath()); symlinktree.LeadingInt(before) == size {
		when = "already; to let it grow, enlarge the disks of all members first"
	} else {
		for _, o := range []change.Op{change.Set(s.Res.SyncStatusPath(s.Host), text), change.Set(s.Res.SizePath(), text)} {
			if err := s.Apply([]change.Op{o}); err != nil {
				return err
			}
		}
	}
	// marsd publishes the size of an open device only where it can change that.
	if p := s.Res.ActualPath(s.Host, "device-size"); rules.Has(s.Tree, p) && !s.NoWait {
		if err := s.AwaitLinks(ctx, "the device has grown", control.LinkIs{Path: p, Want: text, Literal: true}); err != nil {
			return err
		}
	}
	s.Done("resource %s has %s bytes %s", s.Res, text, when)
	warnOldSize(s, size)
	return nil
}

// HasFuse reports whether the resource has a block device here that does not come from the kernel's NBD driver.
func HasFuse(s *control.Session, t *symlinktree.Snapshot) bool {
	v := rules.Value(t, s.Res.ActualPath(s.Host, symlinktree.BlockDeviceLink))
	nbd := rules.Value(t, s.Res.LocalPath(s.Host, symlinktree.BlockDeviceIndex))
	return v != "" && v != symlinktree.NoHost && (nbd == "" || nbd == symlinktree.NoHost)
}

// warnOldSize warns if the block device has not grown with its resource: the file of nbdfuse keeps its first size.
func warnOldSize(s *control.Session, size int64) {
	t := s.Tree.Snapshot()
	if s.Host != s.Node || !HasFuse(s, t) {
		return
	}
	dev := rules.Value(t, s.Res.ActualPath(s.Host, symlinktree.BlockDeviceLink))
	if now, err := s.Env.DiskSize(dev, false); err == nil && now < size {
		s.Warn("%s has %d bytes as before until it is made again: umount it, then marsadm detach-fuse %s; marsadm attach-fuse %s", dev, now, s.Res, s.Res)
	}
}
