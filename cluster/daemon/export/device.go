// Package export makes a resource usable by applications. It serves an NBD export on a socket, and creates a kernel or
// FUSE block device on top of that export. It also keeps both alive across a restart or reload of marsd.
package export

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/service"
	"mars/cluster/plan"
	"mars/device"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// Config connects a Device with its node.
type Config struct {
	Block BlockDevices // nil: none
	Fuse  FuseMaker    // nil: none; used if Block is nil and marsadm attach-fuse or a service has requested it
	Open  func(*device.Engine) (Exported, error)
	Space device.Space // what Open serves; nil: the engine

	ReadOnly func() bool // a new block device has to be read-only; may be nil

	Volume *replica.VolumeLinks // nil: the first one, and the device writes its links itself

	Left      int                 // index of the block device that an earlier marsd has left; -1: none
	Down      time.Time           // last heartbeat of that marsd
	Inherited func() []nbd.Handed // returns the parts that it has handed over, once
	Waiting   *Inherited          // holds those parts until then; nil: none

	Ends     func() bool // marsd is stopping
	HandOver func() bool // ... and hands its connections to the next one
	Give     func([]nbd.Handed)

	RetryMin, RetryMax time.Duration // pauses between attempts to remove a leftover device
}

// Device manages the export and the block device of one resource, from their creation to their removal or their
// handover to the next marsd. Only the run goroutine of the resource, or the transition that runs beside it, may call
// its methods, unless they say otherwise.
type Device struct {
	r    localReplica
	tree schema.Reader
	own  ownLinks
	node string
	res  symlinktree.Resource
	log  *slog.Logger

	volume string
	name   string // of the export and of the block device

	cfg        Config
	current    Exported // nil: there is none
	leftover   leftover
	leftToNext bool   // the block device was left to the next marsd
	udevMarker string // the file of markForUdev; "": there is none
	reserved   string // see Reserve
	retry      replica.Backoff

	published atomic.Pointer[Exported] // current, as last published
	canLeave  atomic.Bool              // the block device can be left to the next marsd
	users     struct {
		mu   sync.Mutex
		said int // open-count
	}
}

// Open creates the export, and the block device if there is to be one.
func (d *Device) Open() error {
	x, err := d.cfg.Open(d.r.Engine())
	if err != nil {
		return err
	}
	x.Reserve(d.reserved) // before resume: new clients can wait on an inherited socket
	d.current = d.attach(x, d.resume(x), d.wantsReadOnly())
	d.leftover = leftover{index: -1}
	d.log.Info("device appears", logkey.Path, x.Path())
	d.r.Wake()
	return nil
}

// Exists reports whether there is a device, including one that an earlier marsd has left.
func (d *Device) Exists() bool { return d.current != nil || d.hasLeftover() }

// Exported reports whether this marsd serves a device.
func (d *Device) Exported() bool { return d.current != nil }

// InFlight returns the number of requests that are not answered yet.
func (d *Device) InFlight() int {
	if d.current == nil {
		return 0
	}
	return d.current.InFlight()
}

// OldestRequest returns the age of the oldest request that is not answered yet; 0 if there is none.
func (d *Device) OldestRequest() time.Duration {
	if d.current == nil {
		return 0
	}
	return d.current.OldestRequest()
}

// Outlives reports whether there is a device that can be left to the next marsd. It can be called from any goroutine.
func (d *Device) Outlives() bool {
	return d.canLeave.Load() || (d.cfg.HandOver() && d.Published() != nil)
}

// Facts sets the facts about the device.
func (d *Device) Facts(to *plan.Facts) {
	d.closeWaiting()
	to.Held = d.hasLeftover() && d.retry.Reason() == ""
	if to.Held {
		to.HeldInUse = d.leftoverInUse()
	}
	if d.current != nil {
		to.Exported, to.OpenCount = true, d.current.OpenCount()
	}
}

// Attaching reports whether the first attempt to create a block device still runs.
func (d *Device) Attaching() bool {
	b := d.block()
	if b == nil || b.adopted {
		return false
	}
	s := b.dev.State()
	return s.Link == "" && s.Err == nil
}

// block returns the export with its block device; nil if there is none.
func (d *Device) block() *blockExport {
	b, _ := d.current.(*blockExport)
	return b
}

// attach creates a block device for an export, or adopts the one that an earlier marsd has left.
func (d *Device) attach(x Exported, parts []nbd.Handed, readOnly bool) Exported {
	maker := d.maker()
	if slices.ContainsFunc(parts, func(h nbd.Handed) bool { return h.Kind == nbdproto.HandedFuse }) {
		maker = d.cfg.Fuse // it may be in use; it is removed later if it is not wanted
	}
	if maker == nil {
		CloseInherited(parts)
		return x
	}
	d.markForUdev(x.Path())
	space := d.cfg.Space
	if space == nil {
		space = d.r.Engine().Backend()
	}
	v, _ := space.Layout().Find(d.volume)
	disk := diskstate.VolumeDisk(d.tree, d.res, d.node, v).Path
	adopted, blockSize := d.leftover.exists() || len(parts) > 0, d.blockSize()
	if d.leftover.index < 0 {
		d.saveDeviceIndex(-1)
	}
	dev := maker.Attach(kernel.Spec{
		Socket: x.Path(), Resource: d.name, Size: v.Size, Index: d.leftover.index, Serve: x.Join,
		Oldest: x.OldestRequest, Changed: d.r.Wake, ReadOnly: readOnly,
		BlockSize: blockSize, NoTrim: !space.Trims(d.volume), Head: func(p []byte) error {
			return space.ReadAt(p, v.Start)
		}, Disk: disk,
		Inherited: parts, Down: d.cfg.Down, Taken: d.saveDeviceIndex, Requests: x.Requests(),
	})
	b := &blockExport{
		Exported: x, dev: dev, adopted: adopted, readOnly: readOnly,
		wantedBlockSize: blockSize, firstSize: sizeAtAttach(dev, v.Size),
	}
	b.volumeSize.Store(v.Size)
	if b.adopted {
		b.dev.Refresh() // clients that have had the device open all the time are known at once
	}
	d.canLeave.Store(b.dev.Outlives())
	return b
}

// maker returns what creates the block device of the resource; nil if it needs none.
func (d *Device) maker() BlockMaker {
	switch {
	case d.cfg.Block != nil:
		return d.cfg.Block
	case d.WantsFuse():
		return d.cfg.Fuse
	}
	return nil
}

// WantsFuse reports whether marsadm attach-fuse or a service has requested a device and this node can create one. It can
// be called from any goroutine.
func (d *Device) WantsFuse() bool {
	return d.cfg.Block == nil && d.cfg.Fuse != nil && d.fuseRequested()
}

func (d *Device) allowsServices() bool { return schema.Allowance.Of(d.node).Exists(d.tree) }

func (d *Device) fuseRequested() bool {
	forService := d.allowsServices() && len(service.Wanted(d.tree, d.res).Volumes) > 0
	return forService || schema.AttachFuse.Of(d.res, d.node).Get(d.tree)
}

func (d *Device) blockState() replica.BlockState {
	b := d.block()
	if b == nil {
		return replica.BlockState{}
	}
	s := b.dev.State()
	return replica.BlockState{
		Path: s.Link, InUse: s.Users.Count() > 0, OpenCount: b.OpenCount(),
		VolumeSize: b.volumeSize.Load(), Outgrown: d.isOutgrown(b),
	}
}

// isOutgrown reports whether a file system has to grow on a device of FUSE, which keeps its first size.
func (d *Device) isOutgrown(b *blockExport) bool {
	isTooSmall := !b.dev.Outlives() && b.volumeSize.Load() > b.firstSize
	return isTooSmall && d.allowsServices() && service.FilesystemLink(d.res, d.volume).Exists(d.tree)
}

// needsReplacement reports whether an unused device of FUSE is too small, or a reload has found the NBD driver.
func (d *Device) needsReplacement(b *blockExport) bool {
	return (d.cfg.Block != nil || d.isOutgrown(b)) && b.dev.State().Users.Count() == 0
}

// FuseSteps returns the step that marsadm attach-fuse or detach-fuse needs while the resource is exported. It changes
// nothing, and at least one result is nil.
func (d *Device) FuseSteps() (attach func(), detach func(context.Context) (apply func(), err error)) {
	b := d.block()
	switch {
	case d.cfg.Fuse == nil || d.current == nil || d.cfg.Ends():
	case b == nil:
		if x := d.export(); d.maker() != nil {
			return func() { d.current = d.attach(x, nil, d.wantsReadOnly()) }, nil
		}
	case b.dev.Outlives():
	case !d.fuseRequested(), d.needsReplacement(b):
		return nil, func(ctx context.Context) (func(), error) {
			ctx, cancel := context.WithTimeout(ctx, CloseTimeout)
			defer cancel()
			if err := b.dev.Detach(ctx); errors.Is(err, kernel.ErrInUse) {
				return nil, fmt.Errorf("%w; umount it", err)
			} else if err != nil {
				d.log.Warn("cannot remove the block device completely", logkey.Err, err)
			}
			return func() { d.current = b.Exported }, nil
		}
	}
	return nil, nil
}

// Resize enlarges the block device to the size of its volume.
func (d *Device) Resize(size int64) {
	if b := d.block(); b != nil {
		b.volumeSize.Store(size)
		b.dev.Resize(size)
	}
}

// Reserve refuses new clients with a reason; "" admits them again. Connected clients keep the device.
func (d *Device) Reserve(reason string) {
	d.reserved = reason
	if d.current != nil {
		d.current.Reserve(reason)
	}
}

// CloseTimeout limits how long closing a device waits for its requests.
const CloseTimeout = 30 * time.Second

// closeExport closes a device. When it returns, no request is in flight.
func closeExport(x Exported) error {
	ctx, cancel := context.WithTimeout(context.Background(), CloseTimeout)
	defer cancel()
	return x.Stop(ctx)
}

// Close closes the device. Closed has to follow in the run goroutine. used reports that a process has opened the block
// device meanwhile, so that it stays.
func (d *Device) Close() (used bool, err error) {
	if d.current == nil {
		return false, nil
	}
	err = closeExport(d.current)
	if !errors.Is(err, kernel.ErrInUse) {
		return false, err
	}
	if b := d.block(); b != nil && d.cfg.Ends() && !b.dev.Outlives() && !d.handsOver() {
		d.log.Error("removing a block device in use: it cannot outlive marsd", "users", b.dev.State().Users.String())
		b.dev.Leave()
		return false, closeExport(b.Exported)
	}
	return true, nil
}

// Claim proves that the device has no user right now, not even one that the open count misses. Otherwise it fails with
// kernel.ErrInUse.
func (d *Device) Claim(ctx context.Context) error {
	if d.current == nil {
		return nil
	}
	if err := d.current.Claim(ctx); err != nil {
		return err
	}
	if d.current.OpenCount() > 0 {
		return kernel.ErrInUse
	}
	return nil
}

// Closed records that there is no device any more.
func (d *Device) Closed() {
	d.current = nil
	d.canLeave.Store(false)
	d.unmarkForUdev()
}

// Leaves reports whether the device has to be left to the next marsd: this one is stopping, and its sockets are handed
// over, or clients have a block device open that outlives marsd.
func (d *Device) Leaves() bool {
	b := d.block()
	switch {
	case !d.cfg.Ends():
		return false
	case d.handsOver():
		return true
	case b == nil || !b.dev.Outlives():
		return false
	}
	return d.cfg.HandOver() || b.dev.Refresh().Count() > 0
}

// LeaveTimeout limits the work for peers while no marsd serves the device.
const LeaveTimeout = 2 * time.Second

// Leave leaves the device to the next marsd. HasLeft has to follow in the run goroutine.
func (d *Device) Leave(ctx context.Context) {
	parts := d.leaveBlock(ctx)
	if d.handsOver() {
		patient, cancel := context.WithTimeout(ctx, handOverTimeout)
		d.cfg.Give(append(parts, d.export().HandOver(patient)...))
		cancel()
	}
	ctx, cancel := context.WithTimeout(ctx, LeaveTimeout)
	defer cancel()
	if err := d.export().Stop(ctx); err != nil {
		d.log.Warn("requests of the device are still under way: the next marsd gets them again", logkey.Err, err)
		d.Cut()
	}
}

// HasLeft records that the device was left.
func (d *Device) HasLeft() { d.current, d.leftToNext = nil, true }

// Left reports whether the device was left to the next marsd.
func (d *Device) Left() bool { return d.leftToNext }

// Cut disconnects the clients without answering their requests. The kernel sends them again to the next marsd.
func (d *Device) Cut() {
	if x := d.export(); x != nil {
		x.Cut()
	}
	if b := d.block(); b != nil && b.dev.Outlives() {
		b.dev.Leave() // ublk has no connections
	}
}

// Abandon closes the device without publishing anything. Clients of a block device wait for the next marsd.
func (d *Device) Abandon() {
	if d.current == nil {
		return
	}
	if b := d.block(); b != nil {
		b.dev.Leave()
		d.current = b.Exported
	}
	if err := closeExport(d.current); err != nil {
		d.log.Error("cannot remove the device", logkey.Err, err)
	}
}

// blockSize returns the logical block size of the resource; 0 if none is stored.
func (d *Device) blockSize() int64 { return d.own.blockSize.Read().V }

// storeBlockSize stores the block size of the device as that of the resource: partition tables and file systems need
// the same one on every member. It does so once for each device, so that set-block-size can choose another one for the
// next.
func (d *Device) storeBlockSize(b *blockExport, block int64) {
	if block == 0 || b.blockSizeStored {
		return
	}
	b.blockSizeStored = true
	if now := d.blockSize(); now == 0 || (now == b.wantedBlockSize && !b.adopted) {
		d.own.blockSize.Put(block)
	}
}

// saveDeviceIndex saves the index of the block device for the next marsd; index < 0: there is none.
func (d *Device) saveDeviceIndex(index int) {
	if index < 0 {
		d.own.index.Clear()
	} else {
		d.own.index.Put(schema.KernelIndex(d.cfg.Block.Remember(index)))
	}
}
