package symlinktree

import (
	"net/netip"
	"time"

	"mars/internal/format/value"
)

// The types of links and their values. Package value documents them.
type (
	Entry        = value.Entry
	Stamp        = value.Stamp
	Resource     = value.Resource
	Replay       = value.Replay
	Version      = value.Version
	Faked        = value.Faked
	Features     = value.Features
	ReplayCode   = value.ReplayCode
	Message      = value.Message
	VerifyStatus = value.VerifyStatus
	SyncMode     = value.SyncMode
)

// Special values.
const (
	Deleted    = value.Deleted    // a tombstone; readers treat it as absent
	NoHost     = value.NoHost     // primary without a designation
	AnyUUID    = value.AnyUUID    // uuid while a node joins: matches every cluster
	MessageOK  = value.MessageOK  // a msg-* link without a message
	ZeroDigest = value.ZeroDigest // digest of a version link that proves nothing about a log
)

// Limits and defaults of values.
const (
	MaxSyncMembers   = value.MaxSyncMembers
	DefaultBlockSize = 512 // logical block size of a resource whose backing disk is a file
)

// HoldLease is how long marsd keeps a disk frozen after marsadm last touched its request.
const HoldLease = 10 * time.Second

// ValidName returns nil if s can be the name of a host or a resource, else the reason.
func ValidName(s string) error { return value.ValidName(s) }

// CompareReplay compares positions by logfile number, then by Min.
func CompareReplay(a, b Replay) int { return value.CompareReplay(a, b) }

// NewVersion returns the version link for position pos of a logfile. prevFull is the value of the version link before.
func NewVersion(seq int, origin string, pos int64, prevFull string) Version {
	return value.NewVersion(seq, origin, pos, prevFull)
}

// CheckZone returns an error for a link-local address without its network interface.
func CheckZone(ip netip.Addr) error { return value.CheckZone(ip) }

// ParseAddr converts an address, ADDR or ADDR:PORT, to host:port for dialling.
func ParseAddr(addr string, defaultPort int) (string, error) {
	return value.ParseAddr(addr, defaultPort)
}
