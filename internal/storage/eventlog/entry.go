package eventlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
)

// MaxEntry is the size limit of an encoded Entry, in bytes.
const MaxEntry = 512 << 10

// errDamaged is the error for a line that is no intact entry.
var errDamaged = errors.New("damaged entry of the event log")

// Entry is an event as the log stores it and as peers exchange it. Nodes keep Body unchanged, so that it fits its
// signature and keeps the fields of later releases.
type Entry struct {
	Seq       int64  // it grows with each entry of a node
	Body      []byte // the event in JSON, without Event.Local
	Signature string
	local     []byte // Event.Local in JSON
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// NewEntry returns the unsigned entry of an event.
func NewEntry(seq int64, e Event) (entry Entry, err error) {
	entry.Seq = seq
	if e.Local != nil {
		if entry.local, err = json.Marshal(e.Local); err != nil {
			return entry, err
		}
		e.Local = nil
	}
	entry.Body, err = json.Marshal(e)
	return entry, err
}

// Append appends the line of the entry to dst. JSON has no tab and no newline.
func (e Entry) Append(dst []byte) []byte {
	fields := fmt.Appendf(nil, "%d\t%s\t%s\t%s", e.Seq, e.Body, e.Signature, e.local)
	return fmt.Appendf(dst, "%08x\t%s\n", crc32.Checksum(fields, castagnoli), fields)
}

// ParseEntry reads a line without its newline. The result refers to line.
func ParseEntry(line []byte) (Entry, error) {
	checksum, rest, _ := bytes.Cut(line, []byte{'\t'})
	sum, err := strconv.ParseUint(string(checksum), 16, 32)
	if err != nil || uint32(sum) != crc32.Checksum(rest, castagnoli) {
		return Entry{}, errDamaged
	}
	fields := bytes.Split(rest, []byte{'\t'})
	if len(fields) < 4 { // a later release may add fields
		return Entry{}, errDamaged
	}
	seq, err := strconv.ParseInt(string(fields[0]), 10, 64)
	if err != nil || seq <= 0 {
		return Entry{}, errDamaged
	}
	return Entry{Seq: seq, Body: fields[1], Signature: string(fields[2]), local: fields[3]}, nil
}

// Event decodes the entry.
func (e Entry) Event() (Event, error) {
	var event Event
	if err := json.Unmarshal(e.Body, &event); err != nil {
		return event, fmt.Errorf("%w: %w", errDamaged, err)
	}
	event.Local = nil
	if len(e.local) > 0 && json.Unmarshal(e.local, &event.Local) != nil {
		event.Local = nil // the event is still useful
	}
	return event, nil
}

// parseEntries returns the intact entries among the complete lines of content, and the length of these lines.
func parseEntries(content []byte) (entries []Entry, length int) {
	length = bytes.LastIndexByte(content, '\n') + 1
	for line := range bytes.SplitSeq(content[:length], []byte{'\n'}) {
		if entry, err := ParseEntry(line); err == nil {
			entries = append(entries, entry)
		}
	}
	return entries, length
}
