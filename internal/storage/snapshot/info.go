package snapshot

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/logrecord"
)

// maxSnapshots is the most snapshots that a resource can have on one node, including those that were dropped.
const maxSnapshots = 256

// Sentinel errors.
var (
	// ErrExists: a snapshot has this name.
	ErrExists = errors.New("a snapshot of this name exists")
	// errLimit: the resource has maxSnapshots.
	errLimit = fmt.Errorf("a resource can have at most %d snapshots on a node", maxSnapshots)
	// ErrEnded: the snapshot was dropped or deleted.
	ErrEnded = fmt.Errorf("the snapshot was dropped: %w", syscall.EIO)
	// ErrDetached: the disk is closed.
	ErrDetached = fmt.Errorf("the disk is detached: %w", syscall.EIO)
	// ErrDiskAway: the whole disk fails or hangs, so its error says nothing about the range.
	ErrDiskAway = errors.New("the disk is not available")
	// ErrUnreadable: the disk cannot read a part of the range.
	ErrUnreadable = fmt.Errorf("the disk cannot be read: %w", syscall.EIO)
)

// Cause says why marsd has dropped a snapshot.
type Cause string

// The causes.
const (
	BySpace     Cause = "space"      // replication needs the space
	ByEmergency Cause = "emergency"  // emergency mode writes the disk directly
	ByFullSync  Cause = "full-sync"  // a resync replaces the content of the disk
	ByOtherDisk Cause = "other-disk" // the disk was exchanged or written without the Store
	ByFileError Cause = "file-error" // old data could not be read or saved, or a file is missing or damaged
)

// Spec describes a snapshot that is to be taken.
type Spec struct {
	Name      string `json:"name"`            // see CheckName and IsInternal
	Token     string `json:"token,omitempty"` // identifies the request; the Store only keeps it
	Writable  bool   `json:"writable,omitempty"`
	Temporary bool   `json:"temporary,omitempty"` // Open deletes it
	limit     int64  // the address at which it ends; 0: it has the whole device
}

// EndingAt returns spec for a snapshot that ends at an address; 0: it has the whole device.
func EndingAt(spec Spec, address int64) Spec {
	spec.limit = address
	return spec
}

// Info describes a snapshot at one instant.
type Info struct {
	Spec
	At     logrecord.Position `json:"-"`
	Time   time.Time          `json:"time"`
	Size   int64              `json:"size"`            // of the device, in bytes
	Bytes  int64              `json:"-"`               // space of its delta and its scratch file
	Ended  Cause              `json:"ended,omitempty"` // "": it can be read
	Detail string             `json:"detail,omitempty"`
}

// IsInternal reports whether a snapshot with this name is marsd's own. Users neither see it nor can take one.
func IsInternal(name string) bool { return strings.HasPrefix(name, ".") }

var validName = input.Pattern(`^[A-Za-z0-9][A-Za-z0-9._-]{0,39}$`)

// CheckName returns an error unless users may give a snapshot this name. The name becomes a part of paths and links.
func CheckName(name string) error {
	if !validName().MatchString(name) {
		return fmt.Errorf("snapshot name %q: use 1 to 40 letters, digits, '.', '_' or '-', and begin with a letter or digit", name)
	}
	return nil
}

// sentence returns the cause in words that follow "because".
func (c Cause) sentence() string {
	switch c {
	case BySpace:
		return "replication needs the space"
	case ByEmergency:
		return "emergency mode writes to the disk directly"
	case ByFullSync:
		return "a resync replaces the content of the disk"
	case ByOtherDisk:
		return "the disk was exchanged, or written without marsd"
	case ByFileError:
		return "its data could not be read or saved"
	}
	return "it has reached a limit"
}
