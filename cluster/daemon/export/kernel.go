package export

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"mars/device/kernel"
	"mars/device/nbd"
	"mars/symlinktree"
)

// Exported is a device for clients: a *device.Export, or a replacement in tests.
type Exported interface {
	Path() string                 // where clients connect
	OpenCount() int               // clients that have it open
	InFlight() int                // requests that are not answered yet
	OldestRequest() time.Duration // the age of the oldest of them
	// Reserve refuses new clients with a reason; "" admits them again.
	Reserve(reason string)
	// Claim fails with kernel.ErrInUse if the device has a user that OpenCount misses.
	Claim(ctx context.Context) error
	// Repair creates the socket again if it is missing.
	Repair() (repaired bool, err error)
	// HandOver returns the parts that the next marsd needs. That passes them to Resume.
	HandOver(ctx context.Context) []nbd.Handed
	Resume(list []nbd.Handed) error
	// Stop closes the device and returns when no request is in flight. It can be repeated.
	Stop(ctx context.Context) error

	// A block device uses the remaining methods.

	// Join serves a connection that needs no handshake.
	Join(nc net.Conn, received []byte) (kernel.Conn, error)
	// Requests takes the requests of another front end than NBD.
	Requests() nbd.Backend
	OpenCountWithout(pid int) int
	// Cut closes the connections without an answer to their requests.
	Cut()
}

// BlockMaker creates block devices that use an export.
type BlockMaker interface {
	// Attach starts to create a device and returns at once.
	Attach(spec kernel.Spec) BlockDevice
}

// BlockDevices creates and finds block devices of the kernel. marsd uses KernelDevices, and tests use a fake.
type BlockDevices interface {
	BlockMaker
	// Held returns the devices that an earlier marsd of this node has left, by resource. remembered has the results of
	// Remember. It does not block.
	Held(remembered map[string]kernel.SavedIndex) (map[string]int, error)
	Remember(index int) kernel.SavedIndex
	// Users returns the processes and mounts that use a device.
	Users(index int) kernel.Users
	// Look searches for users of all attached devices now.
	Look()
	// Drop removes a device that Held has found. If the device is open, it fails with kernel.ErrInUse unless force is
	// set. It can be repeated, and blocks until ctx ends if the device has data to write.
	Drop(ctx context.Context, resource string, index int, force bool) error
	// Sweep removes the names of devices that are not in held.
	Sweep(held map[string]int)
	// Timeouts returns how long a request may take before the kernel repeats it, and how long the kernel waits without
	// any connection before it returns I/O errors.
	Timeouts() (request, dead time.Duration)
}

// BlockDevice is a device of the kernel that exists or is being created: *kernel.Device.
type BlockDevice interface {
	State() kernel.State
	// Refresh searches for users now. State has the result of the last search.
	Refresh() kernel.Users
	InFlight() int
	Resize(size int64)
	// Reserve and Claim are those of Exported.
	Reserve(reason string)
	Claim(ctx context.Context) error
	// Detach removes the device, or fails with kernel.ErrInUse and changes nothing.
	Detach(ctx context.Context) error
	// Leave leaves the device to the next marsd; its users wait. A device that cannot be left (Outlives) is removed.
	Leave()
	// HandOver is Leave at a reload. It returns the parts that the next marsd needs.
	HandOver(ctx context.Context) []nbd.Handed
	// Outlives reports whether the device can be left to the next marsd.
	Outlives() bool
	// PID returns the process that connects the device to the export; 0 if there is none. It does not count as a
	// client, also after Detach.
	PID() int
}

// KernelDevices returns the block devices of a kernel.
func KernelDevices(k *kernel.Kernel) BlockDevices { return kernelDevices{k} }

type kernelDevices struct{ *kernel.Kernel }

func (k kernelDevices) Attach(spec kernel.Spec) BlockDevice {
	return kernelDevice{k.Kernel.Attach(spec)}
}

type kernelDevice struct{ *kernel.Device }

func (kernelDevice) Outlives() bool { return true }
func (kernelDevice) PID() int       { return 0 }

func (d kernelDevice) HandOver(context.Context) []nbd.Handed {
	d.Leave()
	return nil // the next marsd finds it in the kernel
}

// FuseMaker creates block devices on request where the kernel has no NBD driver. marsd uses FuseDevices.
type FuseMaker interface {
	BlockMaker
	CleanUp() // removes what a killed marsd has left
	// Look searches for users of all attached devices now.
	Look()
	// Dead returns a failed device of the resource that is still in use, with its users; "" if there is none.
	Dead(resource string) (path string, users kernel.Users)
	// NoteDead adds such a device, which an earlier marsd has found.
	NoteDead(resource, path string)
}

// FuseDevices returns devices that are made of nbdfuse and loop devices.
func FuseDevices(f *kernel.Fuse) FuseMaker { return fuseDevices{f} }

type fuseDevices struct{ *kernel.Fuse }

func (f fuseDevices) Attach(spec kernel.Spec) BlockDevice { return fuseDevice{f.Fuse.Attach(spec)} }

type fuseDevice struct{ *kernel.FuseDevice }

func (fuseDevice) Outlives() bool { return false }
func (d fuseDevice) Leave()       { d.FuseDevice.Leave() } // it logs failures itself

// Handed holds the parts of the devices that one marsd hands to the next, by resource.
type Handed map[symlinktree.Resource][]nbd.Handed

// blockExport is an export that also has a block device.
type blockExport struct {
	Exported
	dev BlockDevice

	adopted         bool  // an earlier marsd has created the device
	readOnly        bool  // kernel.Spec.ReadOnly
	wantedBlockSize int64 // block size of the resource when the device was attached; 0: none
	blockSizeStored bool  // the block size of the device was stored in the tree

	firstSize  int64 // see sizeAtAttach
	volumeSize atomic.Int64
}

// sysBlock is where the kernel describes its block devices. Tests replace it.
var sysBlock = "/sys/block"

// sizeAtAttach returns the size of a device that has just been attached. One of an earlier marsd can be smaller than its
// volume.
func sizeAtAttach(dev BlockDevice, volumeSize int64) int64 {
	const sectorSize = 512
	text, _ := os.ReadFile(filepath.Join(sysBlock, filepath.Base(dev.State().Path), "size"))
	sectors, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil { // it is still being made
		return volumeSize
	}
	return sectors * sectorSize
}

func (b *blockExport) OpenCount() int {
	sockets := b.Exported.OpenCount()
	if pid := b.dev.PID(); pid != 0 {
		sockets = b.OpenCountWithout(pid)
	}
	return sockets + b.dev.State().Users.Count()
}

// Reserve refuses new clients of the sockets and of the block device.
func (b *blockExport) Reserve(reason string) {
	b.Exported.Reserve(reason)
	b.dev.Reserve(reason)
}

// Claim tests the block device, because a socket has no hidden users.
func (b *blockExport) Claim(ctx context.Context) error { return b.dev.Claim(ctx) }

func (b *blockExport) InFlight() int { return max(b.Exported.InFlight(), b.dev.InFlight()) }

// Stop detaches the block device, then closes the sockets. It fails with kernel.ErrInUse if the block device is open.
func (b *blockExport) Stop(ctx context.Context) error {
	if err := b.dev.Detach(ctx); err != nil {
		return err
	}
	return b.Exported.Stop(ctx)
}
