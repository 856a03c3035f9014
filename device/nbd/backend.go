package nbd

import "mars/device/internal/request"

// The types that all front ends share; see package request.
type (
	// Backend is a block device. The client gets its errors as Errno returns them, and their text if the client
	// understands structured replies.
	Backend = request.Backend
	// PacedBackend is a Backend that throttles some clients.
	PacedBackend = request.PacedBackend
	// SparseBackend is a Backend that knows which parts are allocated. For other backends the export offers neither
	// block status nor FAST_ZERO nor CACHE.
	SparseBackend = request.SparseBackend
	// Op is one request that changes the device.
	Op = request.Op
	// OpKind says what an Op does to its range.
	OpKind = request.OpKind
	// Extent is a part of a device in one state.
	Extent = request.Extent
	// State describes a part of a device, in the bits of the meta context base:allocation.
	State = request.State
)

// The kinds of Op.
const (
	OpWrite  = request.OpWrite
	OpTrim   = request.OpTrim
	OpZeroes = request.OpZeroes
)

// The bits of State.
const (
	StateHole = request.StateHole
	StateZero = request.StateZero
)

// Export is a Backend under a name.
type Export struct {
	Name        string // at most 4096 bytes
	Description string // for people, shown by `nbdinfo --list`; at most 4096 bytes
	Backend     Backend
	ReadOnly    bool
	NoTrim      bool // TRIM is not offered to clients. If one sends it anyway, it is executed
	// NoDefault: on an address that serves all exports, only clients that name this export get it.
	NoDefault bool
	// MinBlock is the smallest request that the backend accepts, in bytes, a power of two. Clients are told. Default 1.
	MinBlock uint32
}
