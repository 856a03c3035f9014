package value

import (
	"cmp"
	"crypto/md5" // MARS as a kernel module defines the version chain with MD5
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"strings"

	"mars/internal/format/logrecord"
)

// Replay is the value of replay-H and syncpos-H: log-%09d-ORIGIN,MIN,LEN. H's disk contains all writes before Min of
// that logfile, and may contain some of those in the Len bytes after it.
type Replay struct {
	Seq    int
	Origin string
	Min    int64
	Len    int64
}

// Log returns the name of the logfile.
func (r Replay) Log() logrecord.Name { return logrecord.Name{Seq: r.Seq, Host: r.Origin} }

// Start returns the position up to which the disk has all writes, which is the start of its dirty zone.
func (r Replay) Start() logrecord.Position { return logrecord.Position{Log: r.Log(), Offset: r.Min} }

// DirtyEnd returns the position of End.
func (r Replay) DirtyEnd() logrecord.Position {
	return logrecord.Position{Log: r.Log(), Offset: r.End()}
}

// End returns Min+Len, the end of the dirty zone.
func (r Replay) End() int64 { return r.Min + r.Len }

func (r Replay) String() string {
	return fmt.Sprintf("%s,%d,%d", logName(r.Seq, r.Origin), r.Min, r.Len)
}

// ParseReplay is the exact inverse of String.
func ParseReplay(s string) (Replay, error) {
	f := strings.Split(s, ",")
	if len(f) != 3 {
		return Replay{}, fmt.Errorf("%w: replay %.80q: want log-NNNNNNNNN-HOST,MIN,LEN", ErrValue, s)
	}
	var r Replay
	var err error
	if r.Seq, r.Origin, err = parseLogName(f[0]); err == nil && r.Seq == 0 {
		err = fmt.Errorf("%w: logfile numbers start at 1", ErrValue)
	}
	if err == nil {
		r.Min, err = ParseInt(f[1])
	}
	if err == nil {
		r.Len, err = ParseInt(f[2])
	}
	if err == nil && r.Len > math.MaxInt64-r.Min {
		err = fmt.Errorf("%w: MIN+LEN overflows", ErrValue)
	}
	if err != nil {
		return Replay{}, fmt.Errorf("replay %.80q: %w", s, err)
	}
	return r, nil
}

// CompareReplay compares positions by logfile number, then by Min, but not by origin: logs with equal numbers and
// different origins mean a split brain.
func CompareReplay(a, b Replay) int {
	return cmp.Or(cmp.Compare(a.Seq, b.Seq), cmp.Compare(a.Min, b.Min))
}

func parseLogName(s string) (n int, origin string, err error) {
	n, origin, ok := NumberedOf(s, "log")
	if !ok {
		return 0, "", fmt.Errorf("%w: logfile name %.80q: want log-NNNNNNNNN-HOST", ErrValue, s)
	}
	return n, origin, nil
}

// ZeroDigest is the digest of a version link that proves nothing about a log.
const ZeroDigest = "00000000000000000000000000000000"

// Version is the value of version-N-H: DIGEST,log-N-ORIGIN,POS:PREV, an element of a hash chain over the history of the
// resource. The values of two hosts are equal if and only if both know the same log up to the same position, with the
// same history before it.
type Version struct {
	Digest string // 32 lower-case hex digits
	Seq    int
	Origin string
	Pos    int64
	Prev   string // Head of the version of Seq-1; "" if there is none
}

// NewVersion returns the version link for position pos of logfile seq written by origin. prevFull is the whole value of
// this node's version link of seq-1. It counts as "" if that link is missing or a tombstone, or if seq <= 1.
func NewVersion(seq int, origin string, pos int64, prevFull string) Version {
	if seq <= 1 || prevFull == Deleted {
		prevFull = ""
	}
	sum := md5.Sum(fmt.Appendf(nil, "%d,%s,%d:%s", seq, origin, pos, prevFull))
	head, _, _ := strings.Cut(prevFull, ":")
	return Version{Digest: hex.EncodeToString(sum[:]), Seq: seq, Origin: origin, Pos: pos, Prev: head}
}

// Log returns the name of the logfile.
func (v Version) Log() string { return logName(v.Seq, v.Origin) }

// Head returns the part before the colon, which the next version has as its Prev.
func (v Version) Head() string { return fmt.Sprintf("%s,%s,%d", v.Digest, v.Log(), v.Pos) }

func (v Version) String() string { return v.Head() + ":" + v.Prev }

// Predecessor returns the parsed Prev; ok is false if there is none.
func (v Version) Predecessor() (p Version, ok bool) {
	if v.Prev == "" {
		return Version{}, false
	}
	p, err := parseVersionHead(v.Prev)
	return p, err == nil
}

// IsHole reports whether there is a gap before the next log: the primary wrote without a log in emergency mode. The
// first version link of a resource looks the same, but has a lower number than any log, and no version of the same
// resource before it.
func (v Version) IsHole() bool {
	return v.Digest == ZeroDigest && v.Pos == 0 && strings.Trim(v.Prev, ":") == ""
}

// ParseVersion is the exact inverse of String. It checks the syntax of both parts. The digest can be checked only with
// the full value of the predecessor.
func ParseVersion(s string) (Version, error) {
	head, prev, ok := strings.Cut(s, ":")
	if !ok {
		return Version{}, fmt.Errorf("%w: version %.160q: no colon", ErrValue, s)
	}
	v, err := parseVersionHead(head)
	if err == nil && prev != "" {
		_, err = parseVersionHead(prev)
	}
	if err != nil {
		return Version{}, fmt.Errorf("version %.160q: %w", s, err)
	}
	v.Prev = prev
	return v, nil
}

func parseVersionHead(s string) (Version, error) {
	digest, rest, _ := strings.Cut(s, ",")
	log, pos, ok := strings.Cut(rest, ",")
	if !ok || strings.Contains(pos, ",") {
		return Version{}, fmt.Errorf("%w: want DIGEST,log-NNNNNNNNN-HOST,POS", ErrValue)
	}
	v := Version{Digest: digest}
	if len(v.Digest) != 32 || strings.Trim(v.Digest, "0123456789abcdef") != "" {
		return Version{}, fmt.Errorf("%w: digest %.40q is not 32 lower-case hex digits", ErrValue, v.Digest)
	}
	var err error
	if v.Seq, v.Origin, err = parseLogName(log); err != nil {
		return Version{}, err
	}
	if v.Pos, err = ParseInt(pos); err != nil {
		return Version{}, err
	}
	return v, nil
}

// Faked is the value of a link faked-H. It describes which part of H's disk was declared equal without a comparison, so
// that H may be the source of a resync.
type Faked struct {
	All   bool  // the whole disk was declared equal (fake-sync, set-replay)
	Grown int64 // offset at which the device has grown while H was primary; -1: it has not
}

func (f Faked) String() string {
	switch {
	case f.Grown < 0:
		return "1"
	case f.All:
		return fmt.Sprintf("1,grown,%d", f.Grown)
	}
	return fmt.Sprintf("grown,%d", f.Grown)
}

// ParseFaked parses the value of a link faked-H. An unknown value means that the whole disk was declared equal, an
// empty one that it was not.
func ParseFaked(v string) Faked {
	before, at, grown := strings.Cut(v, "grown,")
	from, err := strconv.ParseInt(at, 10, 64)
	if !grown || err != nil || from < 0 {
		return Faked{All: v != "" && v != Deleted, Grown: -1}
	}
	return Faked{All: before != "", Grown: from}
}
