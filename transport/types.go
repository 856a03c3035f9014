package transport

import "context"

// Hello is the first message that two nodes exchange. Each side decides whether it continues. A refusal is an error of
// Handler.Hello, whose text is sent to the other side.
type Hello struct {
	Node string `json:"node"`
	// UUID of the cluster, "(any)" while a node joins and does not know it yet.
	UUID string `json:"uuid"`
	// Addr is the value of the sender's ips/ip-NODE link: ADDR or ADDR:PORT.
	Addr string `json:"addr"`
	// AddrStamp is the stamp of that link; 0 from nodes that do not send it.
	AddrStamp int64 `json:"addr-stamp,string,omitempty"`
	// Listens is the address on which the sender listens, ADDR:PORT, even if that link differs; empty from nodes that
	// do not send it.
	Listens string `json:"listens,omitempty"`
	// Epoch and Seq are the position of the sender's change feed.
	Epoch uint64 `json:"epoch,string"`
	Seq   uint64 `json:"seq,string"`
	// Clock is the time of the sender in nanoseconds since 1970; 0 from nodes that do not send it.
	Clock int64 `json:"clock,string,omitempty"`
	// Proves tells that the sender signs its links, and wants its key to be pinned. KeyStamp is the stamp of the link
	// in its tree that pins its present key; 0 if there is none.
	Proves   bool  `json:"proves,omitempty"`
	KeyStamp int64 `json:"key-stamp,string,omitempty"`
	// Version is the software version, for display. Protocol is the version of the wire protocol, which this package
	// sets.
	Version  string `json:"version"`
	Protocol int    `json:"protocol"`
}

// TreeEntry is one link of the tree. Stamp is Lamport time in nanoseconds; a
// deleted link has the value ".deleted".
type TreeEntry struct {
	Path  string
	Value string
	Stamp int64
	Proof *Proof // signature of the node that the path names; nil: there is none
}

// Position is a place in the log: the name of a logfile and a byte offset in it.
type Position struct {
	Log    string `json:"log"`
	Offset int64  `json:"offset,string"`
}

// Handler is the interface that a Server serves. Package cluster implements it.
//
// All methods may be called concurrently, and again after a lost connection, so they must be idempotent. peer is the
// name from the verified certificate. Methods may block until ctx ends, which happens when the peer's connection breaks
// or the server closes. The peer gets the error text, and errors.Is(err, fs.ErrNotExist) works there, too.
type Handler interface {
	Hello(ctx context.Context, peer string, h Hello) (Hello, error)

	// TreeSince returns the replicated entries that changed after (epoch, seq). ok is false if that is not known (other
	// epoch, or too many changes since): then the peer compares digests.
	TreeSince(ctx context.Context, peer string, epoch, seq uint64) (entries []TreeEntry, newEpoch, newSeq uint64, ok bool, err error)
	// TreeWait returns nil as soon as the tree has changed after (epoch, seq).
	TreeWait(ctx context.Context, peer string, epoch, seq uint64) error
	// TreeLeft is called when a tree stream to peer has ended, unless a newer one has replaced it.
	TreeLeft(peer string)
	TreeDigests(ctx context.Context, peer string) (root [16]byte, dirs map[string][16]byte, epoch, seq uint64, err error)
	TreeDirs(ctx context.Context, peer string, dirs []string) ([]TreeEntry, error)

	// Nudge asks this node to publish its time and to contact peer now.
	Nudge(ctx context.Context, peer string) error

	OpenLog(ctx context.Context, peer, resource, log string) (LogSource, error)
	// Received reports that peer has the first length bytes of a log of this node. Reports come in any order.
	Received(ctx context.Context, peer, resource, log string, length int64) error

	// ReadRange fills p from the resource's device at off. The position is the end of the log after the read.
	ReadRange(ctx context.Context, peer, resource string, off int64, p []byte) (Position, error)
	// Digests returns the device.ChunkSum of each chunk of the range.
	Digests(ctx context.Context, peer, resource string, key []byte, off, length, chunk int64) ([][32]byte, Position, error)
	// Changes returns which parts of the resource's device of size bytes may have changed since a position of its log,
	// as device.DirtyBitmap with device.DirtyBitmapLen(size) bytes, and as an encoded blockquery.SectorSet.
	// fs.ErrNotExist: that is no longer known.
	Changes(ctx context.Context, peer, resource string, size int64, since Position) (bitmap, sectors []byte, err error)
}

// ReplicaReader is the optional ability of a Handler to read from secondaries. Without it such requests are refused.
type ReplicaReader interface {
	// ReadReplica fills p from a consistent replica that has replayed at least up to since. The position is as for
	// ReadRange.
	ReadReplica(ctx context.Context, peer, resource string, off int64, p []byte, since Position) (Position, error)
}

// ZeroFinder is a Handler that also knows which parts of its devices have only zeros. Without it such requests are
// refused.
type ZeroFinder interface {
	// Zeros returns how many bytes of the resource's device from off on, at most length, are known to be zero. The
	// position is as for ReadRange.
	Zeros(ctx context.Context, peer, resource string, off, length int64) (int64, Position, error)
}

// LogSource is a logfile that a Server sends.
type LogSource interface {
	// ReadAt is like io.ReaderAt. It is called only for bytes below the durable length that Wait has returned.
	ReadAt(p []byte, off int64) (int, error)
	// Wait returns when the durable length is greater than beyond, the file is sealed (complete, it will never grow),
	// or ctx ends (with its error). Wait(ctx, -1) returns the current state without blocking.
	Wait(ctx context.Context, beyond int64) (durable int64, sealed bool, err error)
	Close() error
}

// Hint describes a node's tree in gossip: the position of its change feed and the digest of its tree. It can be
// outdated.
type Hint struct {
	Epoch, Seq uint64
	Digest     [16]byte
}
