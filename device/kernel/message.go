package kernel

import (
	"errors"
	"fmt"
	"time"

	"github.com/mdlayher/netlink"
)

// Commands of the generic netlink family "nbd" (include/uapi/linux/nbd-netlink.h).
const (
	cmdConnect     = 1
	cmdDisconnect  = 2
	cmdReconfigure = 3
	cmdStatus      = 5

	familyName    = "nbd"
	familyVersion = 1
)

// Attributes of those commands.
const (
	attrIndex       = 1  // u32
	attrSize        = 2  // u64, bytes
	attrBlockSize   = 3  // u64, bytes
	attrTimeout     = 4  // u64, seconds
	attrServerFlags = 5  // u64, transmission flags
	attrClientFlags = 6  // u64
	attrSockets     = 7  // nested: ITEM (1) nests FD (1, u32)
	attrDeadConn    = 8  // u64, seconds
	attrDeviceList  = 9  // nested: ITEM (1) nests INDEX (1, u32) and CONNECTED (2, u8)
	attrBackend     = 10 // string; kernels since 5.14

	attrSockItem = 1
	attrSockFD   = 1

	attrDeviceItem      = 1
	attrDeviceIndex     = 1
	attrDeviceConnected = 2
)

// Setup is the configuration of a device. Timeout and DeadConn must both be set: without Timeout a request in flight
// hangs for ever if marsd does not come back, without DeadConn every pause is an error.
type Setup struct {
	Index       int    // of /dev/nbdINDEX; < 0: the kernel chooses (connect only)
	Size        int64  // bytes; connect only, see Netlink.Resize
	BlockSize   int64  // bytes, logical and physical; connect only
	ServerFlags uint16 // transmission flags; connect only
	Timeout     time.Duration
	DeadConn    time.Duration
	Backend     string // the marker, shown in /sys/block/nbdN/backend; must be the same in every reconfigure
	Sockets     []int  // descriptors of this process
}

// encode returns the attributes of connect or reconfigure.
func (s *Setup) encode(connect bool) ([]byte, error) {
	e := netlink.NewAttributeEncoder()
	if s.Index >= 0 {
		e.Uint32(attrIndex, uint32(s.Index))
	} else if !connect {
		return nil, errors.New("reconfigure needs the index of the device")
	}
	if connect {
		e.Uint64(attrSize, uint64(s.Size))
		e.Uint64(attrBlockSize, uint64(s.BlockSize))
		e.Uint64(attrServerFlags, uint64(s.ServerFlags))
		e.Uint64(attrClientFlags, 0)
	}
	e.Uint64(attrTimeout, uint64(s.Timeout/time.Second))
	e.Uint64(attrDeadConn, uint64(s.DeadConn/time.Second))
	if s.Backend != "" {
		e.String(attrBackend, s.Backend)
	}
	e.Nested(attrSockets, func(e *netlink.AttributeEncoder) error {
		for _, fd := range s.Sockets {
			e.Nested(attrSockItem, func(e *netlink.AttributeEncoder) error {
				e.Uint32(attrSockFD, uint32(fd))
				return nil
			})
		}
		return nil
	})
	return e.Encode()
}

// encodeResize returns the attributes of a reconfigure that changes only the size.
func encodeResize(index int, backend string, size int64) ([]byte, error) {
	e := netlink.NewAttributeEncoder()
	e.Uint32(attrIndex, uint32(index))
	e.Uint64(attrSize, uint64(size))
	if backend != "" {
		e.String(attrBackend, backend)
	}
	return e.Encode()
}

func encodeIndex(index int) ([]byte, error) {
	e := netlink.NewAttributeEncoder()
	e.Uint32(attrIndex, uint32(index))
	return e.Encode()
}

// decodeIndex decodes the reply to connect.
func decodeIndex(b []byte) (int, error) {
	d, err := netlink.NewAttributeDecoder(b)
	if err != nil {
		return -1, fmt.Errorf("answer to connect: %w", err)
	}
	index := -1
	for d.Next() {
		if d.Type() == attrIndex {
			index = int(d.Uint32())
		}
	}
	if err := d.Err(); err != nil {
		return -1, fmt.Errorf("answer to connect: %w", err)
	}
	if index < 0 || index > maxIndex {
		return -1, fmt.Errorf("answer to connect has no usable index (%d)", index)
	}
	return index, nil
}

// maxIndex is the highest minor number of Linux.
const maxIndex = 1<<20 - 1

// decodeStatus decodes the reply to status: which devices are connected.
func decodeStatus(b []byte) (map[int]bool, error) {
	connected := make(map[int]bool)
	d, err := netlink.NewAttributeDecoder(b)
	if err != nil {
		return nil, fmt.Errorf("answer to status: %w", err)
	}
	item := func(d *netlink.AttributeDecoder) error {
		index, on := -1, false
		for d.Next() {
			switch d.Type() {
			case attrDeviceIndex:
				index = int(d.Uint32())
			case attrDeviceConnected:
				on = d.Uint8() != 0
			}
		}
		if index < 0 || index > maxIndex {
			return fmt.Errorf("a device without a usable index (%d)", index)
		}
		connected[index] = on
		return nil
	}
	for d.Next() {
		if d.Type() != attrDeviceList {
			continue
		}
		d.Nested(func(d *netlink.AttributeDecoder) error {
			for d.Next() {
				if d.Type() == attrDeviceItem {
					d.Nested(item)
				}
			}
			return nil
		})
	}
	if err := d.Err(); err != nil {
		return nil, fmt.Errorf("answer to status: %w", err)
	}
	return connected, nil
}
