package events

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"strconv"
	"time"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/transport"
)

const (
	// answerTimeout is how long a peer may send nothing.
	answerTimeout = 30 * time.Second
	// batchBytes is how much is appended with one sync.
	batchBytes = 1 << 20
)

// receiver takes one answer with the entries of an origin.
type receiver struct {
	writer    *eventlog.Writer
	tree      schema.Reader
	origin    string
	isRelayed bool  // another node sends them
	oldest    int64 // the number of the oldest entry that this node keeps

	class eventlog.Class // of batch
	batch []eventlog.Entry
	size  int
}

// fetch copies what a peer has. It returns the number up to which this node has all entries then; 0 after an error.
func (r *receiver) fetch(ctx context.Context, peer *transport.Peer) (end int64, err error) {
	err = peer.Channel(ctx, Channel, answerTimeout, func(conn io.ReadWriteCloser) error {
		if err := json.NewEncoder(conn).Encode(request{Origin: r.origin, After: r.writer.Position(r.origin)}); err != nil {
			return err
		}
		end, err = r.read(conn)
		return err
	})
	return end, err
}

func (r *receiver) read(answer io.Reader) (end int64, err error) {
	lines := bufio.NewScanner(answer)
	lines.Buffer(nil, eventlog.MaxEntry)
	for lines.Scan() {
		if number, isEnd := bytes.CutPrefix(lines.Bytes(), []byte(endPrefix)); isEnd {
			return r.finish(string(number))
		}
		entry, err := eventlog.ParseEntry(bytes.Clone(lines.Bytes()))
		if err == nil {
			err = r.add(entry)
		}
		if err != nil {
			return 0, cmp.Or(r.flush(), err)
		}
	}
	return 0, cmp.Or(r.flush(), lines.Err(), io.ErrUnexpectedEOF)
}

func (r *receiver) finish(number string) (int64, error) {
	end, err := strconv.ParseInt(number, 10, 64)
	if err := cmp.Or(r.flush(), err); err != nil {
		return 0, err
	}
	if r.isRelayed { // only signed entries prove how far the log of the origin goes
		return min(end, max(r.oldest, r.writer.Position(r.origin).Newest())), nil
	}
	return end, nil
}

func (r *receiver) add(entry eventlog.Entry) error {
	e, err := entry.Event()
	if err != nil || !r.accepts(entry, e) {
		return nil // the later entries are still of use
	}
	if e.Class() != r.class || r.size > batchBytes {
		if err := r.flush(); err != nil {
			return err
		}
	}
	r.class = e.Class()
	r.batch = append(r.batch, entry)
	r.size += len(entry.Body) + len(entry.Signature)
	return nil
}

func (r *receiver) accepts(entry eventlog.Entry, e eventlog.Event) bool {
	switch {
	case e.Node != r.origin || entry.Seq < r.oldest:
		return false
	case r.isRelayed && !isSignedBy(schema.Key.Of(r.origin).Get(r.tree).Key, r.origin, entry):
		return false
	case trust.IsBackup(r.tree, r.origin):
		return backupMayRecord(e, schema.Backup.Of(r.origin).Get(r.tree))
	}
	return true
}

// flush appends the batch. It enforces the size limits at once, so that a peer cannot fill the root.
func (r *receiver) flush() error {
	batch := r.batch
	r.batch, r.size = nil, 0
	if len(batch) == 0 {
		return nil
	}
	return cmp.Or(r.writer.Append(r.origin, r.class, batch), r.writer.Expire(r.oldest))
}
