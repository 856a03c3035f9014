package snapshot

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"iter"
	"slices"
	"time"
)

// A transfer gives one Store the snapshots and the recovery window of another one. The receiver copies the files of the
// sender, and puts their deltas before its own. One further delta connects the two lists. It has the blocks in which
// they differ there, so the snapshots keep their content even if the disks are at different positions.

// transferName is the name of a snapshot that both sides have during a transfer. No delta before it grows, is merged or
// expires.
const transferName = ".transfer"

// TransferSpec is the Spec of that snapshot.
var TransferSpec = Spec{Name: transferName, Temporary: true}

// Transfers reports whether a Store takes part in a transfer. It takes no lock.
func Transfers(s *Store) bool { return s.Get(transferName) != nil }

// EndTransfer lets deltas merge and expire again.
func EndTransfer(s *Store) error { return s.Delete(transferName) }

var errChanged = errors.New("snapshots were written or deleted during the transfer")

// offer lists what a sender has.
type offer struct {
	catalog
	Now     time.Time         `json:"now"`     // by which its base snapshots expire
	Token   string            `json:"token"`   // "": the sender cannot read its snapshots
	Problem string            `json:"problem"` // why not
	Lengths map[string]int64  `json:"lengths"` // of the block files, by name
	Scratch map[string]string `json:"scratch"` // see scratchDigests
	Regions bool              `json:"regions"` // schema.TransferRegions
}

// request is one question of a receiver. docs/internals/WIRE-PROTOCOL.md describes the answers.
type request struct {
	Kind   string      `json:"kind"` // one of the constants below, or the suffix of a block file
	Token  string      `json:"token,omitempty"`
	ID     uint64      `json:"id,omitempty"`
	Ranges []byteRange `json:"ranges,omitempty"`
	Format int         `json:"format,omitempty"` // schema.TransferFormat
}

// The other kinds of requests.
const (
	askOffer   = "offer"
	askLog     = "log"     // a part of a segment
	askDigests = "digests" // of the content at the start of a delta
	askBlocks  = "blocks"  // of that content
	askRegions = "regions" // in which that content may have data
)

// byteRange has an offset and a length in bytes.
type byteRange [2]int64

// Limits of a request.
const (
	maxRanges    = 256
	maxAnswer    = 16 << 20
	digestWindow = 128 * regionSize
	maxRegions   = 16384 // in an answer to askRegions
)

// requestBytes is how much data a receiver asks for at once.
const requestBytes = 1 << 20

// MaxTransferAnswer is the length of the longest answer in a transfer, in bytes.
const MaxTransferAnswer = maxCatalog

func totalLength(ranges []byteRange) (n int64) {
	for _, r := range ranges {
		n += r[1]
	}
	return n
}

// appendRange appends a range, or extends the last one.
func appendRange(list []byteRange, off, length int64) []byteRange {
	if n := len(list); n > 0 && list[n-1][0]+list[n-1][1] == off {
		list[n-1][1] += length
		return list
	}
	return append(list, byteRange{off, length})
}

// inRequests divides ranges into lists that fit into one request each.
func inRequests(ranges []byteRange) iter.Seq[[]byteRange] {
	return func(yield func([]byteRange) bool) {
		var list []byteRange
		room := int64(requestBytes)
		for _, r := range ranges {
			for off, end := r[0], r[0]+r[1]; off < end; {
				n := min(end-off, room)
				list = append(list, byteRange{off, n})
				off += n
				room -= n
				if room > 0 && len(list) < maxRanges {
					continue
				}
				if !yield(list) {
					return
				}
				list, room = nil, requestBytes
			}
		}
		if len(list) > 0 {
			yield(list)
		}
	}
}

// length returns the length of the file in bytes.
func (f *blockFile) length() int64 { return f.dataStart + f.slots.Load()*blockSize }

// tableRange returns the range of the table of regions.
func (f *blockFile) tableRange() byteRange { return byteRange{blockSize, f.regions()} }

// usedRanges returns the ranges of the map and of the slots that a file of that length uses.
func (f *blockFile) usedRanges(length int64) (list []byteRange, err error) {
	if f.list != nil {
		return []byteRange{{stateAt, length - stateAt}}, nil
	}
	regions := make([]byte, f.regions())
	err = f.readAt(regions, blockSize)
	for region, flags := range regions {
		if flags&regionMapped != 0 {
			list = appendRange(list, f.mapStart+int64(region)*blockSize, blockSize)
		}
	}
	return appendRange(list, f.dataStart, length-f.dataStart), err
}

// readRanges returns ranges of the file. A crash may have left the last slot incomplete.
func (f *blockFile) readRanges(ranges []byteRange) ([]byte, error) {
	all := make([]byte, totalLength(ranges))
	size, err := f.file.Size()
	for rest := all; len(ranges) > 0 && err == nil; rest, ranges = rest[ranges[0][1]:], ranges[1:] {
		err = f.readAt(rest[:min(ranges[0][1], max(0, size-ranges[0][0]))], ranges[0][0])
	}
	return all, err
}

// digest returns a digest of the file without its header.
func (f *blockFile) digest() (string, error) {
	ranges, err := f.usedRanges(f.length())
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	for part := range inRequests(slices.Insert(ranges, 0, f.tableRange())) {
		data, err := f.readRanges(part)
		if err != nil {
			return "", err
		}
		sum.Write(data)
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// scratchDigests flushes the writable snapshots, and returns the digests of their writes by name. No lock is held.
func (s *Store) scratchDigests() (map[string]string, error) {
	if err := MissingDir(s); err != nil {
		return nil, err
	}
	digests := make(map[string]string)
	for _, snap := range s.all() {
		info := snap.Info()
		if snap.scratch == nil || info.Ended != "" || info.Temporary {
			continue
		}
		err := snap.withScratch(func() (err error) {
			if err := snap.scratch.markDamage(); err != nil {
				return err
			}
			digests[info.Name], err = snap.scratch.file.digest()
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return digests, nil
}
