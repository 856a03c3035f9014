package ublk

// This file has the numbers and structures of linux/ublk_cmd.h.

// Commands, in the encoding of ioctl numbers.
const (
	controlRead  = 2<<30 | 32<<16 | 'u'<<8
	controlWrite = 3<<30 | 32<<16 | 'u'<<8
	queueWrite   = 3<<30 | 16<<16 | 'u'<<8

	cmdInfo           = controlRead | 0x02
	cmdAdd            = controlWrite | 0x04
	cmdStart          = controlWrite | 0x06
	cmdStop           = controlWrite | 0x07
	cmdSetParams      = controlWrite | 0x08
	cmdStartRecovery  = controlWrite | 0x10
	cmdEndRecovery    = controlWrite | 0x11
	cmdFeatures       = controlRead | 0x13
	cmdDeleteAsync    = controlRead | 0x14
	cmdUpdateSize     = controlWrite | 0x15
	cmdFetch          = queueWrite | 0x20
	cmdCommitAndFetch = queueWrite | 0x21
)

// Features of the driver, and flags of a device.
const (
	featureRecovery   = 1<<3 | 1<<4 // with reissue
	featureUpdateSize = 1 << 10
	featureScanSwitch = 1 << 18 // UBLK_F_NO_AUTO_PART_SCAN; such a driver reads partition tables in the background
)

// States of a device.
const (
	stateDead = iota
	stateLive
)

// Operations and flags of a descriptor.
const (
	opRead    = 0
	opWrite   = 1
	opFlush   = 2
	opDiscard = 3
	opZeroes  = 5

	opMask      = 0xff
	flagFUA     = 1 << 13
	flagNoUnmap = 1 << 15
)

// Bits of params.
const (
	paramsBasic, paramsDiscard               = 1, 2
	attrReadOnly, attrVolatileCache, attrFUA = 1, 4, 8
)

const (
	sectorSize = 512
	anyDevice  = -1
	noQueue    = 0xffff
	maxDepth   = 4096 // the descriptors of each queue have room for so many
)

// controlCommand is struct ublksrv_ctrl_cmd.
type controlCommand struct {
	id            int32
	queue, length uint16
	addr, data, _ uint64
}

// queueCommand is struct ublksrv_io_cmd.
type queueCommand struct {
	queue, tag uint16
	result     int32
	addr       uint64
}

// deviceInfo is struct ublksrv_ctrl_dev_info.
type deviceInfo struct {
	queues, depth, state, _ uint16
	maxRequest, id, _, _    int32
	flags                   uint64
	label                   uint64 // ublksrv_flags, which the kernel only stores
	_                       [3]uint64
}

// params is struct ublk_params up to its part for discards.
type params struct {
	length, types, attrs                            uint32
	logicalShift, physicalShift, optShift, minShift uint8
	maxSectors, _                                   uint32
	sectors, _                                      uint64
	_, discardGranularity                           uint32
	maxDiscardSectors, maxZeroesSectors             uint32
	maxDiscardSegments, _                           uint16
}

// descriptor is struct ublksrv_io_desc: a request.
type descriptor struct {
	op, sectors uint32
	start, _    uint64
}

func (d *descriptor) offset() int64 { return int64(d.start) * sectorSize }
func (d *descriptor) length() int64 { return int64(d.sectors) * sectorSize }
