package ublk

import (
	"errors"
	"fmt"
	"math/bits"
	"os"
	"runtime"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"mars/device/internal/request"
)

// Limits of a new device. A queue needs at most queueDepth*maxRequest bytes of memory.
const (
	queueDepth = 64
	maxRequest = 512 << 10 // of a read or write
	maxRange   = 1 << 30   // of a discard, or of zeroes
)

// Driver is the ublk driver of this kernel, as one node uses it. Its methods may be called concurrently.
type Driver struct {
	node     string
	features uint64
}

// Open finds the driver. It fails unless this process may use it and its devices can outlive the process.
func Open(node string) (*Driver, error) {
	if !slices.Contains([]string{"amd64", "arm64", "riscv64"}, runtime.GOARCH) { // others encode commands differently
		return nil, fmt.Errorf("ublk on %s: %w", runtime.GOARCH, errors.ErrUnsupported)
	}
	d := &Driver{node: node}
	if err := control("read the features", cmdFeatures, anyDevice, 0, &d.features); err != nil {
		return nil, err
	}
	if !d.has(featureRecovery) {
		return nil, errors.New("ublk: the driver has no user recovery")
	}
	// Every process may read the features, but the devices of one without privileges have no recovery.
	if _, caps, err := capabilities(); err != nil || caps[0].Effective&capAdmin == 0 {
		return nil, errors.Join(errors.New("ublk: this process lacks CAP_SYS_ADMIN"), err)
	}
	return d, nil
}

func (d *Driver) has(features uint64) bool { return d.features&features == features }

// Complete reports whether devices can grow, and have partitions and several queues.
func (d *Driver) Complete() bool { return d.has(featureUpdateSize | featureScanSwitch) }

// Spec describes a new device.
type Spec struct {
	Name             string // part of its marker
	Size, BlockSize  int64  // bytes
	Queues           int    // the kernel allows one for each processor
	ReadOnly, NoTrim bool
}

func (s Spec) params() *params {
	shift := uint8(bits.TrailingZeros64(uint64(s.BlockSize)))
	p := &params{
		length: uint32(unsafe.Sizeof(params{})), types: paramsBasic, attrs: attrReadOnly,
		logicalShift: shift, physicalShift: shift, optShift: shift, minShift: shift,
		maxSectors: maxRequest / sectorSize, sectors: uint64(s.Size / sectorSize),
	}
	if s.ReadOnly {
		return p
	}
	p.types = paramsBasic | paramsDiscard
	p.attrs = attrVolatileCache | attrFUA
	p.discardGranularity = uint32(s.BlockSize)
	p.maxDiscardSegments = 1
	p.maxZeroesSectors = maxRange / sectorSize
	if !s.NoTrim {
		p.maxDiscardSectors = maxRange / sectorSize
	}
	return p
}

// Create makes the block device /dev/ublkbID and serves it.
func (d *Driver) Create(spec Spec, dev *request.Device) (id int, s *Server, err error) {
	info := deviceInfo{
		id: anyDevice, queues: 1, depth: queueDepth, maxRequest: maxRequest,
		flags: featureRecovery | d.features&featureUpdateSize, label: d.label(spec.Name),
	}
	if d.Complete() { // an older driver cannot recover from a server that was killed between the starts of two queues
		info.queues = uint16(spec.Queues)
	}
	if err := control("add a device", cmdAdd, anyDevice, 0, &info); err != nil {
		return 0, nil, err
	}
	id = int(info.id)
	err = errors.Join(d.writeMarker(id, spec.Name), control("set the size", cmdSetParams, id, 0, spec.params()))
	if err == nil {
		s, err = d.serve(info, dev, cmdStart)
	}
	if err != nil {
		return 0, nil, errors.Join(err, d.Remove(id))
	}
	return id, s, nil
}

// Recover serves a device whose server has ended. It fails with EBUSY until the kernel has noticed that end.
func (d *Driver) Recover(id int, dev *request.Device) (*Server, error) {
	info, err := readInfo(id)
	if err != nil {
		return nil, err
	}
	// Linux 6.12 answers EINVAL if the last server was killed just after this step.
	if err := order("recover", cmdStartRecovery, id, 0); err != nil && !errors.Is(err, unix.EINVAL) {
		return nil, err
	}
	return d.serve(info, dev, cmdEndRecovery)
}

// serve starts the queues, and then lets the kernel send requests with the command start.
func (d *Driver) serve(info deviceInfo, dev *request.Device, start uint32) (*Server, error) {
	s, err := newServer(info, dev, d.Complete())
	if err != nil {
		return nil, fmt.Errorf("ublk: serve device %d: %w", info.id, err)
	}
	if err := order("start", start, int(info.id), uint64(os.Getpid())); err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

// ErrFixedSize means that the driver cannot change the size of a device.
var ErrFixedSize = errors.New("the ublk driver of this kernel cannot enlarge a device")

// Resize sets the size of a device in bytes, also while it is open.
func (d *Driver) Resize(id int, size int64) error {
	if !d.has(featureUpdateSize) {
		return ErrFixedSize
	}
	return order("resize", cmdUpdateSize, id, uint64(size/sectorSize))
}

// Served reports whether a device has a server, in any process.
func (d *Driver) Served(id int) (bool, error) {
	info, err := readInfo(id)
	return info.state == stateLive, err
}

// Remove removes a device, and ends its Server. Its users get EIO.
func (d *Driver) Remove(id int) error {
	// The marker has to stay while there is a block device, and to go before another device can get the ID.
	if err := order("stop", cmdStop, id, 0); err != nil {
		return err
	}
	os.Remove(markerPath(id))
	return order("remove", cmdDeleteAsync, id, 0)
}
