package eventlog

import (
	"errors"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	// A stream gets a new segment when the last one has segmentSize bytes, or spans segmentSpan. Only whole segments
	// expire.
	segmentSize = 64 << 10
	segmentSpan = 7 * 24 * time.Hour
)

// Position has the Seq of the newest entry of each class that a node has of one origin.
type Position map[Class]int64

// Newest returns the greatest Seq.
func (p Position) Newest() (seq int64) {
	for _, s := range p {
		seq = max(seq, s)
	}
	return seq
}

// Writer is the one process that changes the log: marsd. Its methods may be called concurrently.
type Writer struct {
	dir Dir

	mu       sync.Mutex
	segments map[stream][]segment // oldest first; the sizes cover only durable entries
	last     map[stream]int64     // Seq of the newest entry
	moved    map[string]bool      // the IDs of events that are in the log, and may still be in the inbox
	lost     *Interval            // in which events were lost, until a Gap says so
}

// Open returns the Writer of the log. It writes nothing, so it also works on a full file system.
func (d Dir) Open() (*Writer, error) {
	all, err := d.segments(func(Class) bool { return true })
	if err != nil {
		return nil, err
	}
	w := &Writer{dir: d, segments: make(map[stream][]segment), last: make(map[stream]int64), moved: make(map[string]bool)}
	for _, s := range all {
		w.segments[s.stream] = append(w.segments[s.stream], s)
	}
	for st := range w.segments {
		if err := w.findLast(st); err != nil {
			return nil, err
		}
	}
	return w, w.findMoved()
}

// findLast sets the position of a stream. It deletes segments at its end that a crash has left without an entry.
func (w *Writer) findLast(st stream) error {
	for i, s := range slices.Backward(w.segments[st]) {
		entries, _, err := w.dir.readSegment(s, 0)
		if err != nil {
			return err
		}
		if len(entries) > 0 {
			w.last[st] = entries[len(entries)-1].Seq
			return nil
		}
		if err := w.dir.remove(w.dir.pathOf(s)); err != nil {
			return err
		}
		w.segments[st] = w.segments[st][:i]
	}
	return nil
}

// findMoved finds the events that an earlier marsd has moved, but not deleted from the inbox.
func (w *Writer) findMoved() error {
	submissions, err := w.dir.submissions()
	if err != nil || len(submissions) == 0 {
		return err
	}
	waiting := make(map[string]bool)
	for _, s := range submissions {
		for _, e := range s.events {
			waiting[e.ID] = true
		}
	}
	for _, class := range classes {
		segments := w.segments[stream{w.dir.node, class}]
		for _, s := range segments[max(0, len(segments)-segmentsOfBatch):] {
			entries, _, err := w.dir.readSegment(s, 0)
			if err != nil {
				return err
			}
			for _, entry := range entries {
				if e, err := entry.Event(); err == nil && waiting[e.ID] {
					w.moved[e.ID] = true
				}
			}
		}
	}
	return nil
}

// Position returns what the log has of a node.
func (w *Writer) Position(origin string) Position {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.position(origin)
}

func (w *Writer) position(origin string) Position {
	p := make(Position)
	for _, class := range classes {
		if seq := w.last[stream{origin, class}]; seq > 0 {
			p[class] = seq
		}
	}
	return p
}

// Append adds entries of another node durably. They are in the order of their Seq. It skips those that the log has.
func (w *Writer) Append(origin string, class Class, entries []Entry) error {
	entries = slices.Clone(entries)
	for i := range entries {
		entries[i].local = nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	_, err := w.append(stream{origin, class}, entries)
	return err
}

// append returns how many of the entries are in the log, also with an error.
func (w *Writer) append(st stream, entries []Entry) (done int, err error) {
	for done < len(entries) {
		if entries[done].Seq <= w.last[st] {
			done++
			continue
		}
		s, isNew := w.segmentFor(st, entries[done].Seq)
		lines := []byte{'\n'} // ends a line that a crash has torn
		last, end := w.last[st], done
		for ; end < len(entries) && (end == done || s.takes(entries[end].Seq, len(lines))); end++ {
			if entries[end].Seq > last {
				last = entries[end].Seq
				lines = entries[end].Append(lines)
			}
		}
		if err := w.write(s, isNew, lines); err != nil {
			return done, err
		}
		s.size += int64(len(lines))
		if isNew {
			w.segments[st] = append(w.segments[st], s)
		}
		w.segments[st][len(w.segments[st])-1] = s
		w.last[st] = last
		done = end
	}
	return done, nil
}

// segmentFor returns the segment that takes the entry seq.
func (w *Writer) segmentFor(st stream, seq int64) (s segment, isNew bool) {
	if all := w.segments[st]; len(all) > 0 {
		if s := all[len(all)-1]; s.takes(seq, 0) {
			return s, false
		}
	}
	return segment{stream: st, first: seq}, true
}

// takes reports whether the segment has room for the entry seq, after that many further bytes.
func (s segment) takes(seq int64, further int) bool {
	return s.size+int64(further) < segmentSize && time.Duration(seq-s.first) < segmentSpan
}

// write appends durably. After an error it removes what it has written, because the caller writes it again.
func (w *Writer) write(s segment, isNew bool, lines []byte) error {
	if isNew {
		if err := w.dir.create(); err != nil {
			return err
		}
	}
	file, err := w.dir.fs.OpenFile(w.dir.pathOf(s), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(lines, s.size)
	if err == nil {
		err = file.Datasync()
	}
	if err == nil && isNew {
		err = w.dir.syncDirs()
	}
	switch {
	case err != nil && isNew:
		err = errors.Join(err, w.dir.remove(w.dir.pathOf(s)))
	case err != nil:
		err = errors.Join(err, file.Truncate(s.size))
	}
	return errors.Join(err, file.Close())
}

// Entries calls yield with the durable entries of a node that follow a position, in order within each class.
func (w *Writer) Entries(origin string, after Position, yield func(Entry) error) error {
	for _, class := range classes {
		w.mu.Lock()
		st := stream{origin, class}
		segments, last := slices.Clone(w.segments[st]), w.last[st]
		w.mu.Unlock()
		for i, s := range segments {
			if last <= after[class] || (i+1 < len(segments) && segments[i+1].first <= after[class]) {
				continue
			}
			entries, _, err := w.dir.readSegment(s, 0)
			if err != nil {
				return err
			}
			for _, entry := range entries {
				if entry.Seq <= after[class] {
					continue
				}
				entry.local = nil
				if err := yield(entry); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
