package lineage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"mars/internal/format/logrecord"
)

// ID is the identity of a log. Zero means unknown: the log is empty, or its writer has recorded none.
type ID uint64

func randomID() ID { return ID(max(rand.Uint64(), 1)) }

func (id ID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// Differs reports whether both identities are known and are not the same.
func (id ID) Differs(other ID) bool { return id != 0 && other != 0 && id != other }

func parseID(s string) (ID, error) {
	n, err := strconv.ParseUint(s, 16, 64)
	if err != nil || len(s) != 16 {
		return 0, fmt.Errorf("identity %.40q is not 16 hex digits", s)
	}
	return ID(n), nil
}

// LogPoint is a position in a log with an identity.
type LogPoint struct {
	logrecord.Position
	ID ID
}

func (m LogPoint) String() string { return m.Position.String() + "," + m.ID.String() }

func (m LogPoint) known() bool { return !m.Log.IsZero() }

// ParseLogPoint is the inverse of LogPoint.String.
func ParseLogPoint(s string) (m LogPoint, err error) {
	position, id, _ := strings.CutLast(s, ",")
	if m.Position, err = logrecord.ParsePosition(position); err == nil {
		m.ID, err = parseID(id)
	}
	return m, err
}

// Record is the lineage of a log.
type Record struct {
	ID ID
	// Prev is where the writer left the previous log. Zero: this is the first log of the resource.
	Prev LogPoint
	// Gap tells that the disk got writes after Prev that are in no log.
	Gap bool
	// Data is set if the previous log is empty, and so has no record: it is what that log continues. Zero: unknown.
	Data LogPoint
	// writer is the remote attachment of the device that may write to this log. Zero: the device of the primary.
	writer ID
}

// WriterOf returns the attachment that may write to the log of a record; zero for the device of the primary.
func WriterOf(r Record) ID { return r.writer }

// base returns what a disk must have before it gets the log with this record; zero if that is unknown. No log leads to
// the first log or across a gap, so the base of such a log is its own start.
func (r Record) base(log logrecord.Name) LogPoint {
	switch {
	case r.Gap || !r.Prev.known():
		return LogPoint{Position: logrecord.Position{Log: log}}
	case r.Prev.Offset == 0:
		return r.Data
	}
	return r.Prev
}

// ContentAt names the content of a disk at a position in the log with the record r. At the start of a log that is what
// the log continues, so empty logs do not change the name.
func ContentAt(r Record, at logrecord.Position) LogPoint {
	if at.Offset > 0 {
		return LogPoint{at, r.ID}
	}
	if base := r.base(at.Log); base.known() {
		return base
	}
	return r.Prev
}

// format is the first word of a record. A later format that older releases must ignore gets another one.
const format = "v1"

// String returns the text that is stored in logs and links; see docs/internals/LOG-FORMAT.md.
func (r Record) String() string {
	words := []string{format, "id=" + r.ID.String()}
	if r.Prev.known() {
		words = append(words, "prev="+r.Prev.String())
	}
	if r.Gap {
		words = append(words, "gap")
	}
	if r.Data.known() {
		words = append(words, "data="+r.Data.String())
	}
	if r.writer != 0 {
		words = append(words, "writer="+r.writer.String())
	}
	return strings.Join(words, " ")
}

// parseRecord is the inverse of Record.String. It ignores words that it does not know.
func parseRecord(log logrecord.Name, s string) (r Record, err error) {
	words := strings.Fields(s)
	if len(words) < 2 || words[0] != format {
		return r, fmt.Errorf("lineage %.80q: want %s and an identity", s, format)
	}
	for _, word := range words[1:] {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "id":
			r.ID, err = parseID(value)
		case "prev":
			r.Prev, err = ParseLogPoint(value)
		case "data":
			r.Data, err = ParseLogPoint(value)
		case "writer":
			r.writer, err = parseID(value)
		case "gap":
			r.Gap = true
		}
		if err != nil {
			return Record{}, fmt.Errorf("lineage %.80q: %w", s, err)
		}
	}
	if r.Prev.Log.Seq >= log.Seq {
		return Record{}, fmt.Errorf("lineage %.80q: %s cannot precede %s", s, r.Prev.Log, log)
	}
	return r, nil
}

// Link is the lineage of a log as the tree has it.
type Link struct {
	Record
	// Version is the final version link of the previous log, or that of the gap; empty if the writer has none. The
	// version links of this log are computed from it.
	Version string
	// Stamp is the Lamport time of the link. It is no part of the value.
	Stamp time.Time

	compacted bool
}

// IsCompacted reports whether l.Prev stands for all logs of the writer from l.Prev.Log up to the log of l, whose links may
// be deleted. Its offset is then their total length.
func IsCompacted(l Link) bool { return l.compacted }

// Compact returns the link that replaces l and the links of the logs before it, back to the log of first. length is the
// total length of these logs.
func Compact(l Link, first LogPoint, length int64) Link {
	l.Prev = first
	l.Prev.Offset = length
	l.Data = LogPoint{}
	l.compacted = true
	return l
}

const (
	versionKey    = " version="
	compactedWord = "compacted"
)

func (l Link) String() string {
	text := l.Record.String() + versionKey + l.Version
	if l.compacted {
		text += " " + compactedWord
	}
	return text
}

// VersionHead returns the part of l.Version that the version links of this log repeat.
func VersionHead(l Link) string { head, _, _ := strings.Cut(l.Version, ":"); return head }

// VersionDigest returns the digest in l.Version.
func VersionDigest(l Link) string { digest, _, _ := strings.Cut(l.Version, ","); return digest }

// ParseLink parses the value of the link of a log.
func ParseLink(log logrecord.Name, s string) (l Link, err error) {
	if l.Record, err = parseRecord(log, s); err != nil {
		return Link{}, err
	}
	if l.ID == 0 {
		return Link{}, fmt.Errorf("lineage %.80q: want an identity", s)
	}
	_, rest, _ := strings.Cut(s, versionKey)
	l.Version, rest, _ = strings.Cut(rest, " ")
	l.compacted = slices.Contains(strings.Fields(rest), compactedWord)
	return l, nil
}
