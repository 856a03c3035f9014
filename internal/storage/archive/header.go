package archive

import (
	"errors"
	"fmt"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/extent"
)

// An object has the lowest version whose readers can restore it.
const (
	firstVersion     = 1
	groupsVersion    = 2 // an index, and an image with indexes or covers
	badBlocksVersion = 3 // an image with bad blocks
	formatVersion    = badBlocksVersion
)

// Limits of an object.
const (
	frameSize  = 256 << 10 // of the data in each blob but the last
	maxFrames  = 64
	maxRecords = 1 << 16
	maxMap     = 4 << 20
	maxObject  = 24 << 20              // without its header
	maxHeader  = 72 * store.MaxObjects // enough for an image of version 1 that has all objects as its parts
)

// Header is the readable beginning of an object.
type Header struct {
	Version    int              `json:"version"`
	Layout     string           `json:"layout,omitempty"`      // a volume.Layout
	BlockSizes map[string]int64 `json:"block_sizes,omitempty"` // by volume
	Blobs      []blob           `json:"blobs,omitempty"`       // the map, and then the frames
	Parts      []PartRef        `json:"parts,omitempty"`       // of an image, which has the last range itself, or of an index
	Covers     Covers           `json:"covers,omitempty"`      // of an image
	Outline    []byte           `json:"outline,omitempty"`     // of an image with a parent, and of its parts
	Lost       extent.Ranges    `json:"lost,omitempty"`        // of an image: the blocks that no member could read

	// SameLayoutSince is the ID of the oldest backup in this chain from which on all backups up to this one have the
	// same layout, block sizes and bad blocks.
	SameLayoutSince string `json:"alike,omitempty"`

	Gap     string   `json:"gap,omitempty"`     // why no log leads to an image
	Facts   *Facts   `json:"facts,omitempty"`   // of a note
	Expired []string `json:"expired,omitempty"` // of a notice: STATE.KIND of the objects
	Faulty  []string `json:"faulty,omitempty"`  // of the kind Faults: the names of the objects
}

// Volumes returns a hash of the layout and the block sizes.
func (h *Header) Volumes() string { return hashOf(fmt.Append(nil, h.Layout, h.BlockSizes)) }

// blob describes bytes that are compressed and then encrypted.
type blob struct {
	Size int64  `json:"size"`
	Hash string `json:"hash"`
}

// PartRef names a part or an index, whose range begins at the end of the one before.
type PartRef struct {
	End   int64  `json:"end"`
	Hash  string `json:"hash"`
	Size  int64  `json:"size,omitempty"` // of the object; 0: it is not known
	Group Amount `json:"group,omitzero"` // the parts of an index
}

// Facts has the metadata of a chain that can change. Objects are immutable, so the writer stores it in a new note each
// time.
type Facts struct {
	Policy    schema.ArchiveRetention `json:"policy"`
	Marks     map[string]string       `json:"marks,omitempty"`     // positions by name
	Discarded [][2]time.Time          `json:"discarded,omitempty"` // time ranges whose writes the resource has discarded
	// Former has the chains that this one has continued after a move or a change of the key. Its policy and its restore
	// points apply to them, too.
	Former []string `json:"former,omitempty"`
	// Differed is the time at which the writer's copy was last known to be wrong. Earlier images can have wrong blocks.
	Differed time.Time `json:"differed,omitzero"`
	// WrongBefore is the position from which on the writer's copy was right again. It covers the recovery points that
	// were stored before the writer learnt of a difference and its repair.
	WrongBefore string `json:"wrong_before,omitempty"`
	// Outdated is the ID up to which states can lack a change that the disk has got outside of the log.
	Outdated string `json:"outdated,omitempty"`
	// Resource tells the resource from an earlier one of its name, whose positions have other content; 0: it is not known.
	Resource int64 `json:"resource,omitempty"`

	Settings Sealed `json:"settings,omitzero"` // of the resource and its cluster
	End      End    `json:"end,omitempty"`
}

// IsWrongAt reports whether a position lies before WrongBefore.
func (f Facts) IsWrongAt(at logrecord.Position) bool {
	end, err := logrecord.ParsePosition(f.WrongBefore)
	return err == nil && extent.After(end, at)
}

func (f Facts) sameResource(other Facts) bool {
	return f.Resource == other.Resource || f.Resource == 0 || other.Resource == 0
}

// validate returns the layout of a header that a reader can use for an object whose blobs have so many bytes.
func (h *Header) validate(kind Kind, bytes int64, anySize bool) (volume.Layout, error) {
	if h.Version < firstVersion || h.Version > formatVersion {
		return nil, fmt.Errorf("has the format %d, and this release reads up to %d", h.Version, formatVersion)
	}
	rest := bytes
	for _, b := range h.Blobs {
		rest -= b.Size
		if b.Size <= 0 || b.Size > maxObject {
			return nil, errMalformed
		}
	}
	if (rest != 0 && !anySize) || bytes-rest > maxObject {
		return nil, fmt.Errorf("has %d bytes after its header instead of %d", bytes, bytes-rest)
	}
	switch kind {
	case Notice, Faults, Index:
		return nil, nil
	case Note:
		if h.Facts == nil {
			return nil, errMalformed
		}
		return nil, nil
	}
	layout, err := volume.Parse(h.Layout)
	if err != nil || layout.Size() <= 0 {
		return nil, errMalformed
	}
	if len(h.Blobs) == 0 || len(h.Blobs) > 1+maxFrames {
		return nil, errMalformed
	}
	if !ascend(h.Parts, 0, layout.Size()) || !validBadBlocks(h.Lost, layout.Size()) {
		return nil, errMalformed
	}
	return layout, nil
}

// ObjectError says that an object cannot be used. Other errors are those of the store, and can pass.
type ObjectError struct {
	Name string
	Err  error
}

func (e *ObjectError) Error() string { return fmt.Sprintf("the object %s %v", e.Name, e.Err) }

func (e *ObjectError) Unwrap() error { return e.Err }

// The usual values of ObjectError.Err.
var (
	errMissing   = errors.New("is missing")
	errDamaged   = errors.New("is damaged: a checksum is wrong")
	errResized   = errors.New("is damaged: its size is wrong")
	errForeign   = errors.New("is foreign or damaged: its signature does not fit its name and the key")
	errMalformed = errors.New("is malformed, or exceeds a limit of the format")
)
