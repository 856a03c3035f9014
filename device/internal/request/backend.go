package request

import "time"

// OpKind says what an Op does to its range.
type OpKind uint8

// The kinds of Op.
const (
	OpWrite  OpKind = iota // Data goes to Off; Len is len(Data)
	OpTrim                 // the range is no longer needed; Data is nil
	OpZeroes               // the range reads as zeroes afterwards; Data is nil
)

// Op is one request that changes the device.
type Op struct {
	Kind OpKind
	Off  int64
	Len  int64  // > 0, and Off+Len is at most Backend.Size
	Data []byte // OpWrite only; memory of the front end, valid until Submit returns
	// FUA: the client waits until this request is durable. The request layer calls Backend.Sync for that; a backend
	// can ignore the field.
	FUA    bool
	NoHole bool // OpZeroes only: the range must stay allocated
	// Current, if not nil, returns an error when the client has disconnected: it may have sent its requests again on
	// another connection. A backend that can wait in Submit calls it for the first op just before it fixes the order of
	// the writes, because newer writes may have been accepted meanwhile. It does not block.
	Current func() error
}

// Backend is a block device. All methods are called concurrently, from all clients. Ranges are never
// empty and never reach beyond Size.
//
// The client gets an error as the errno that it wraps. Nothing recovers a panic: a device in an unknown state must not
// go on.
type Backend interface {
	// Size is the length of the device in bytes. A front end reads it again for each batch of requests, so a device
	// may grow while it is open. It must not block.
	Size() int64
	// ReadAt fills p from off. It may block. A read sees every write whose
	// Submit has returned.
	ReadAt(p []byte, off int64) error
	// TryReadAt serves callers that must not wait: it reads at memory speed, or returns done == false. Then p is
	// undefined, and the caller uses ReadAt.
	TryReadAt(p []byte, off int64) (done bool, err error)
	// Submit executes ops in their order. If it returns nil, all of them are acknowledged, except those with
	// FUA, which wait for Sync. After an error none is acknowledged, and each of them may or may not have been
	// executed. Submit blocks only for back-pressure. It must not keep ops or their Data.
	Submit(ops []Op) error
	// Sync calls done once, from any goroutine or before it returns, as soon as all ops whose Submit returned before
	// are durable, whichever connection they came from. Neither Sync nor done may block.
	Sync(done func(error))
	// SyncNow syncs in the caller's goroutine and returns when the data is durable, which saves a switch between
	// goroutines. It waits for a disk only. If durability needs more than that, such as other nodes, it returns done ==
	// false at once, and the caller uses Sync.
	SyncNow() (done bool, err error)
}

// State describes how a part of a device is allocated.
type State uint32

// The bits of State. A part with neither is allocated and can contain any data.
const (
	StateHole State = 1 << 0 // takes no space
	StateZero State = 1 << 1 // reads as zeroes
)

// Extent is a part of a device in one state.
type Extent struct {
	Len   int64
	State State
}

// PacedBackend is a Backend that throttles some clients.
type PacedBackend interface {
	Backend
	// HoldBack returns how long the answer to a write is delayed. The request layer calls it once for each write,
	// after Submit. Other requests are not delayed. It must not block.
	HoldBack(op *Op) time.Duration
}

// SparseBackend is a Backend that knows which parts are allocated.
type SparseBackend interface {
	Backend
	// Extents appends to dst the extents from off on, in order and without gaps: at least one, at most limit, none
	// reaching beyond end. It may block. The result was correct at some point during the call.
	Extents(dst []Extent, off, end int64, limit int) ([]Extent, error)
	// FastZeroes reports whether OpZeroes costs much less than writing as many bytes. It must not block.
	FastZeroes() bool
	// Prefetch loads a range into the cache, as far as that is useful. It may block.
	Prefetch(off, length int64) error
}

// StateDirty marks a part that has changed, in the extents of a BitmapBackend.
const StateDirty State = 1 << 0

// BitmapBackend is a Backend that knows which parts have changed since earlier points in time, for incremental backups.
// Each such point has a dirty bitmap.
type BitmapBackend interface {
	Backend
	// Bitmaps returns the names of the dirty bitmaps. A name has no white space. It can disappear, but never stands for
	// another point in time. Bitmaps does not wait for a disk.
	Bitmaps() []string
	// DirtyExtents appends the extents of a dirty bitmap, under the rules of SparseBackend.Extents. Parts that may have
	// changed have StateDirty. It fails if the bitmap has disappeared.
	DirtyExtents(bitmap string, dst []Extent, off, end int64, limit int) ([]Extent, error)
}
