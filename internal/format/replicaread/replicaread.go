// Package replicaread has what the engine, the transport and the cluster share when a primary reads from a replica.
package replicaread

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"mars/internal/format/extent"
	"mars/internal/format/lineage"
)

// Limits in bytes.
const (
	MaxRead   = 1 << 20
	MaxHeader = 4096 // of an encoded Answer
)

// AnyLog stands for the log in a read of a replica whose reader checks the data itself. A replica that is not consistent
// answers it, too.
const AnyLog = "any"

// Answer is a range of a replica. Each byte is that of the device at some position between From and To. Both are results
// of lineage.ContentAt.
type Answer struct {
	From, To lineage.Mark
	Data     []byte
}

// header is the first line of an encoded Answer.
type header struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// Encode returns a line of JSON with the positions, followed by the data.
func (a Answer) Encode() []byte {
	line, _ := json.Marshal(header{a.From.String(), a.To.String()}) // strings cannot fail
	return append(append(line, '\n'), a.Data...)
}

// Decode is the inverse of Encode, for an answer with length bytes of data.
func Decode(p []byte, length int64) (Answer, error) {
	line, data, _ := bytes.Cut(p, []byte{'\n'})
	if int64(len(data)) != length {
		return Answer{}, fmt.Errorf("the answer has %d bytes, want %d", len(data), length)
	}
	var h header
	err := json.Unmarshal(line, &h)
	from, fromErr := lineage.ParseMark(h.From)
	to, toErr := lineage.ParseMark(h.To)
	return Answer{from, to, data}, errors.Join(err, fromErr, toErr)
}

// Defects has the ranges in which the disk of the primary can be read, but must not be trusted. It does not change.
type Defects struct {
	Suspect extent.Ranges // the disk counts only if no replica answers
	Wrong   extent.Ranges // the parts of Suspect in which it never counts
}

// Source is the replicas of a resource. Its methods are called concurrently.
type Source interface {
	// Read asks replicas for a range of up to MaxRead bytes, until use has returned nil for an answer. Calls of use are not
	// concurrent. Until ctx ends, Read waits for replicas that are expected back.
	Read(ctx context.Context, r extent.Range, use func(Answer) error) error
	// Defects returns the same pointer as long as the findings are the same; nil if there are none. It does not block.
	Defects() *Defects
}

// Config carries a Source through a public configuration. The zero value has none.
type Config struct{ source Source }

// For returns the Config of a Source.
func For(s Source) Config { return Config{s} }

// SourceOf is the inverse of For.
func SourceOf(c Config) Source { return c.source }
