package snapshots

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/daemon/export"
	"mars/cluster/model/diskstate"
	"mars/device"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
)

// served is the export of one volume of a snapshot, with its block device.
type served struct {
	k      *Keeper
	info   snapshot.Info
	snap   *snapshot.Snapshot
	layout volume.Layout // of the snapshot
	volume volume.Volume
	part   schema.SnapshotPart
	name   string // see DeviceName

	export    *device.Export     // nil: it could not be opened
	dev       export.BlockDevice // nil: none
	socketErr error
	fuseErr   error // why a temporary snapshot does without a block device
}

// timeout limits how long the end of an export waits for its requests, and for the data that the kernel has cached.
const timeout = 5 * time.Second

// steer opens the export and creates or removes its block device. It repeats what has failed only if poll is set.
func (x *served) steer(eng *device.Engine, poll bool) {
	switch {
	case x.export == nil && (x.socketErr == nil || poll):
		x.open(eng)
	case x.export != nil && poll:
		_, x.socketErr = x.export.Repair()
	}
	switch {
	case x.export == nil:
	case x.dev == nil:
		x.attach(x.maker(), -1, nil)
	case x.dev.Outlives():
	case x.info.Temporary:
		if s := x.dev.State(); s.Link == "" && s.Err != nil { // this machine may lack nbdfuse or loop devices
			x.dev.Leave()
			x.dev, x.fuseErr = nil, s.Err
		}
	case poll && (x.k.cfg.Block != nil || x.maker() == nil) && x.dev.State().Users.Count() == 0:
		// After detach-fuse, or a reload that has found the NBD driver. A failure is repeated at the next poll.
		_ = x.detach(timeout)
	}
}

// open opens the export, and adopts the clients and the device that an earlier marsd has left.
func (x *served) open(eng *device.Engine) {
	k := x.k
	left, inherited := k.cfg.Leftovers[x.part]
	failed := x.socketErr != nil
	if x.export, x.socketErr = k.cfg.Open(eng, x.snap, x.name, x.volume.Name, left.Waiting); x.socketErr != nil {
		if !failed {
			k.r.Log.Error("cannot export a snapshot", keySnapshot, x.name, logkey.Err, x.socketErr)
		}
		return
	}
	if !inherited {
		return
	}
	if left.Index >= 0 && x.info.Writable && k.saveDevice(x.part, left.Index, false) != nil {
		k.forgetDevice(x.part) // before the first write, so that a kill is noticed
	}
	delete(k.cfg.Leftovers, x.part)
	parts := left.Waiting.Take()
	if err := x.export.Resume(parts); err != nil {
		k.r.Log.Warn("cannot take over a client of a snapshot", keySnapshot, x.name, logkey.Err, err)
	}
	maker := x.maker()
	parts = slices.DeleteFunc(parts, func(h nbd.Handed) bool {
		if h.Kind == nbdproto.HandedFuse {
			maker = k.cfg.Fuse // it may be in use
		} else if h.Kind != nbdproto.HandedKernel {
			h.Socket.Close() // Resume has its own copy
			return true
		}
		return false
	})
	x.attach(maker, left.Index, parts)
}

// maker returns what creates the block device; nil if the snapshot gets none. Without the NBD driver a temporary
// snapshot always tries FUSE, because its command expects a device. Named ones follow marsadm attach-fuse.
func (x *served) maker() export.BlockMaker {
	switch k := x.k; {
	case k.cfg.Block != nil:
		return k.cfg.Block
	case k.cfg.Fuse == nil || x.fuseErr != nil:
	case x.info.Temporary || schema.AttachFuse.Of(k.r.Res, k.r.Node).Get(k.r.Tree):
		return k.cfg.Fuse
	}
	return nil
}

// attach creates the block device, or adopts the one with that index.
func (x *served) attach(maker export.BlockMaker, index int, parts []nbd.Handed) {
	if maker == nil {
		export.CloseInherited(parts)
		return
	}
	k, blockSize := x.k, schema.BlockSize.Of(x.k.r.Res)
	if x.volume.Name != volume.First {
		blockSize = schema.VolumeBlockSize.Of(k.r.Res, x.volume.Name)
	}
	x.dev = maker.Attach(kernel.Spec{
		Resource: x.name, Size: x.volume.Size, ReadOnly: !x.info.Writable, Socket: x.export.Path(),
		Serve: x.export.Join, Oldest: x.export.OldestRequest,
		BlockSize: blockSize.Get(k.r.Tree), Disk: diskstate.VolumeDisk(k.r.Tree, k.r.Res, k.r.Node, x.volume).Path, Head: x.readHead,
		Index: index, Inherited: parts, Down: k.cfg.Down, Changed: k.Wake, Requests: x.export.Requests(),
		Taken: func(index int) {
			if err := k.saveDevice(x.part, index, false); err != nil {
				k.r.Log.Warn("the block device of a snapshot will not survive a restart", keySnapshot, x.name, logkey.Err, err)
			}
		},
	})
}

// readHead fills p from the start of the volume.
func (x *served) readHead(p []byte) (err error) {
	for piece := range x.layout.PiecesOf(x.volume.Name, 0, int64(len(p))) {
		err = errors.Join(err, x.snap.ReadAt(p[piece.Off:][:piece.Len], piece.Addr))
	}
	return err
}

// preparing reports whether the block device is being made.
func (x *served) preparing() bool {
	if x.dev == nil {
		return false
	}
	s := x.dev.State()
	return s.Link == "" && s.Err == nil
}

// users describes the clients of the socket and the users of the block device; "" if there are none.
func (x *served) users() string {
	if x.export == nil {
		return ""
	}
	var list []string
	nbdfuse := 0
	if x.dev != nil {
		nbdfuse = x.dev.PID()
		if u := x.dev.State().Users; u.Count() > 0 {
			list = append(list, u.String())
		}
	}
	switch n := x.export.OpenCountWithout(nbdfuse); {
	case n == 1:
		list = append(list, "1 NBD connection")
	case n > 1:
		list = append(list, fmt.Sprintf("%d NBD connections", n))
	}
	return strings.Join(list, "; ")
}

// state describes the export.
func (x *served) state() schema.SnapshotVolumeState {
	s := schema.SnapshotVolumeState{Start: x.volume.Start, Size: x.volume.Size}
	problem := errors.Join(x.socketErr, x.fuseErr)
	if x.export != nil {
		s.Socket, s.Users = x.export.Path(), x.users()
	}
	if x.dev != nil {
		state := x.dev.State()
		s.Device, problem = state.Link, errors.Join(problem, state.Err)
	}
	if problem != nil {
		s.Problem = problem.Error()
	}
	return s
}

// detach removes the block device unless it is in use, or its cached data is not written within limit.
func (x *served) detach(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	err := x.dev.Detach(ctx)
	if err == nil {
		x.dev = nil
		x.k.forgetDevice(x.part)
	}
	return err
}

// detachUnused removes the block device unless it is in use. Then it returns the users.
func (x *served) detachUnused() (users string) {
	if x.dev == nil {
		return ""
	}
	err := x.detach(export.CloseTimeout) // a busy disk can need more than the timeout, and the device would count as in use
	if !errors.Is(err, kernel.ErrInUse) {
		return "" // close handles other errors
	}
	if u := x.dev.Refresh(); u.Count() > 0 {
		return u.String()
	}
	return err.Error()
}

// close removes the block device, even if it is in use, and ends the export. It returns the users that stay: mounts,
// other devices and targets.
func (x *served) close() (users string) {
	if x.dev != nil {
		if err := x.detach(timeout); err != nil {
			u := x.dev.Refresh()
			x.k.r.Log.Warn("removing the block device of a snapshot by force", logkey.Because, "its users have not closed it in time",
				keySnapshot, x.name, "users", u.String(), logkey.Err, err)
			if len(u.Mounts)+len(u.Holders)+len(u.Targets) > 0 {
				users = u.String()
			}
			x.drop()
		}
	}
	x.stop()
	return users
}

// drop removes the block device, even if it is in use.
func (x *served) drop() {
	x.dev.Leave()
	if index := x.dev.State().Index; x.dev.Outlives() && index >= 0 {
		x.k.dropDevice(x.part, index)
	}
	x.dev = nil
}

// stop disconnects the clients, and makes their writes durable. It reports whether the snapshot has all writes that
// were answered.
func (x *served) stop() (flushed bool) {
	if x.export == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := x.export.Stop(ctx)
	if err != nil {
		x.export.Cut()
	}
	if x.info.Writable && !x.info.Temporary && x.snap.Info().Ended == "" {
		err = errors.Join(err, x.snap.Flush())
	}
	if err != nil {
		x.k.r.Log.Warn("the export of a snapshot has not shut down cleanly", keySnapshot, x.name, logkey.Err, err)
	}
	return err == nil
}

// hasKernelUsers reports whether clients have a block device open that outlives marsd.
func (x *served) hasKernelUsers() bool {
	return x.dev != nil && x.dev.Outlives() && x.dev.Refresh().Count() != 0
}

// leave ends the export for a marsd that stops. A kernel device in use stays for the next marsd. At a reload that gets
// the connections and the device of FUSE, too.
func (x *served) leave() {
	k := x.k
	reload := x.k.cfg.HandOver()
	if x.export == nil || (!reload && !x.hasKernelUsers()) {
		x.close()
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var parts []nbd.Handed
	index := -1
	if h, ok := x.dev.(interface {
		HandOver(context.Context) []nbd.Handed
	}); ok && !x.dev.Outlives() {
		parts = h.HandOver(ctx)
	} else if x.dev != nil {
		x.dev.Leave()
		index = x.dev.State().Index
	}
	if reload {
		parts = append(parts, x.export.HandOver(ctx)...)
	}
	if flushed := x.stop(); !flushed && x.info.Writable { // clients must not continue as if their writes were stored
		export.CloseInherited(parts)
		if index >= 0 {
			k.dropDevice(x.part, index)
		}
		return
	}
	if index >= 0 {
		if err := k.saveDevice(x.part, index, true); err != nil {
			k.r.Log.Error("cannot leave the block device of a snapshot to the next marsd", keySnapshot, x.name, logkey.Err, err)
		}
	}
	k.cfg.Give(x.name, parts)
}

// abandon ends the export as a kill of marsd would: requests in flight get no answer, and a kernel device stays.
func (x *served) abandon() {
	if x.export != nil {
		x.export.Cut()
	}
	if x.dev != nil {
		x.dev.Leave()
	}
	x.stop()
}
