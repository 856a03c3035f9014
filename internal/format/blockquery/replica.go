package blockquery

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"mars/internal/format/lineage"
	"mars/internal/format/logrecord"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// This file has the types that the engine, the transport and the cluster share for read repair, in which a member reads
// a range from another member.

// Limits in bytes.
const (
	MaxRead   = 1 << 20
	MaxHeader = 4096 // of an encoded Answer
)

// AnyLog stands for the log in a read of a replica whose reader checks the data itself. A replica that is not consistent
// answers it, too.
const AnyLog = "any"

// maxChanged is how many ranges of Answer.Changed fit into MaxHeader.
const maxChanged = 64

// Request asks for a range of up to MaxRead bytes.
type Request struct {
	extent.Range
	// Since is the position whose content is wanted, as a result of lineage.ContentAt. Zero: a primary wants the present.
	Since lineage.LogPoint
}

// WantsPresent reports whether Since is zero.
func (q Request) WantsPresent() bool { return q.Since.Log.IsZero() }

// Answer is a range of a replica. Each byte is that of the device at some position between From and To. Both are results
// of lineage.ContentAt.
type Answer struct {
	From, To lineage.LogPoint
	Data     []byte
	Checked  bool // the replica has compared each byte with a checksum of its own
	// Ahead says that the logs of the replica lead from Request.Since to To. Changed has at least the bytes that they write.
	Ahead   bool
	Changed extent.Ranges
}

// header is the first line of an encoded Answer.
type header struct {
	From    string     `json:"from"`
	To      string     `json:"to"`
	Checked bool       `json:"checked,omitempty"`
	Ahead   bool       `json:"ahead,omitempty"`
	Changed [][2]int64 `json:"changed,omitempty"` // offset and length
}

// Encode returns a line of JSON with the positions, followed by the data.
func (a Answer) Encode() []byte {
	h := header{From: a.From.String(), To: a.To.String(), Checked: a.Checked, Ahead: a.Ahead}
	changed := a.Changed
	if len(changed) > maxChanged {
		changed = extent.Ranges{extent.Between(changed[0].Off, changed[len(changed)-1].End())}
	}
	for _, r := range changed {
		h.Changed = append(h.Changed, [2]int64{r.Off, r.Len})
	}
	line, _ := json.Marshal(h) // strings and numbers cannot fail
	return append(append(line, '\n'), a.Data...)
}

// DecodeAnswer is the inverse of Encode, for an answer with length bytes of data.
func DecodeAnswer(p []byte, length int64) (Answer, error) {
	line, data, _ := bytes.Cut(p, []byte{'\n'})
	if int64(len(data)) != length {
		return Answer{}, fmt.Errorf("the answer has %d bytes, want %d", len(data), length)
	}
	var h header
	err := json.Unmarshal(line, &h)
	from, fromErr := lineage.ParseLogPoint(h.From)
	to, toErr := lineage.ParseLogPoint(h.To)
	a := Answer{From: from, To: to, Data: data, Checked: h.Checked, Ahead: h.Ahead}
	for i, pair := range h.Changed {
		r := extent.Range{Off: pair[0], Len: pair[1]}
		if r.Off < 0 || r.End() <= r.Off || i == maxChanged {
			return Answer{}, fmt.Errorf("the answer has a wrong list of changes at %d+%d", r.Off, r.Len)
		}
		a.Changed.Add(r)
	}
	return a, errors.Join(err, fromErr, toErr)
}

// LogCopy has parts of a member's copy of a log. They end early where that copy does.
type LogCopy struct {
	Start []byte // lineage.MaxEncoded bytes, which identify the log
	Data  []byte // the requested range
}

// Key identifies findings across restarts.
type Key struct {
	LogPoint int64 // the token of the comparison
	Era      int64 // changes when an older release has run on this node
}

// Defects has the ranges in which the disk of the primary can be read, but must not be trusted. It does not change.
type Defects struct {
	Key     Key
	Suspect extent.Ranges // the disk counts only if no replica answers
	Wrong   extent.Ranges // the parts of Suspect in which it never counts

}

// ReplicaSource is the replicas of a resource. Its methods are called concurrently.
type ReplicaSource interface {
	// Read asks replicas for a range, until use has returned nil for an answer. Calls of use are not concurrent.
	// Until ctx ends, Read waits for replicas that are expected back.
	Read(ctx context.Context, q Request, use func(Answer) error) error
	// ReadLog asks replicas for a range of a log, in the same way.
	ReadLog(ctx context.Context, log logrecord.Name, r extent.Range, use func(LogCopy) error) error
	// Consistent reports whether the disk of this node has the content of its position. It does not block.
	Consistent() bool
	// RepairedFile returns where the engine keeps the parts of Defects that are right again.
	RepairedFile() File
	// Defects returns the same pointer as long as the findings are the same; nil if there are none. It does not block.
	Defects() *Defects
}

// File names a file. The zero value names none.
type File struct {
	FS   vfs.FS
	Path string
}
