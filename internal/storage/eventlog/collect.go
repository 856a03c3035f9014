package eventlog

import (
	"errors"
	"slices"
	"time"
)

const (
	// batchBytes bounds what Collect appends before it deletes the files of the inbox, and segmentsOfBatch is the
	// number of segments that this can touch.
	batchBytes      = 1 << 20
	segmentsOfBatch = 4 * batchBytes / segmentSize
)

// Author turns the events of this node into entries.
type Author struct {
	// Stamp returns the Lamport time in nanoseconds. It numbers the entries, so that those of a rebuilt node follow the
	// ones of its predecessor.
	Stamp func() int64
	// ClockOffset is the value for Event.ClockOffset.
	ClockOffset func() time.Duration
	Sign        func(Entry) string
}

// noteLoss records that events of this node may be missing in an interval. The next Collect that can write reports it.
func (w *Writer) noteLoss(from, to time.Time) {
	if to.Before(from) { // the clock was set back
		from, to = to, from
	}
	if w.lost == nil {
		w.lost = &Interval{From: from.UTC(), To: to.UTC()}
	}
	if from.Before(w.lost.From) {
		w.lost.From = from.UTC()
	}
	if to.After(w.lost.To) {
		w.lost.To = to.UTC()
	}
}

// Collect moves the finished events of the inbox into the log. What it cannot write stays in the inbox.
func (w *Writer) Collect(author Author, now time.Time) error {
	submissions, err := w.dir.submissions()
	if err != nil {
		return err
	}
	submissions = slices.DeleteFunc(submissions, func(s submission) bool { return s.running })
	w.mu.Lock()
	defer w.mu.Unlock()
	submissions, witness, err := w.takeEmpty(submissions, now)
	for len(submissions) > 0 && err == nil {
		count, size := 0, int64(0)
		for count < len(submissions) && size < batchBytes {
			size += submissions[count].size
			count++
		}
		err = w.move(author, submissions[:count])
		submissions = submissions[count:]
	}
	if err != nil || w.lost == nil {
		return err
	}
	gap := Event{Kind: Gap, Time: w.lost.To, Host: w.dir.node, Gap: w.lost, Seconds: w.lost.To.Sub(w.lost.From).Seconds(),
		Text: "events of " + w.dir.node + " may be missing, because marsd was killed or its root could not be written"}
	if err := w.move(author, []submission{{path: witness, events: []Event{w.dir.prepare(gap)}}}); err != nil {
		return err
	}
	w.lost = nil
	return nil
}

// takeEmpty notes the losses that submissions show, and returns those that have events. It deletes the others, so that
// they do not pile up on a full file system. Only the oldest one stays as the witness of the gap, for the next marsd.
func (w *Writer) takeEmpty(submissions []submission, now time.Time) (filled []submission, witness string, err error) {
	var oldest time.Time
	for _, s := range submissions {
		if s.damaged {
			w.noteLoss(s.began, now)
		}
		if len(s.events) == 0 && (witness == "" || s.began.Before(oldest)) {
			witness, oldest = s.path, s.began
		}
	}
	for _, s := range submissions {
		switch {
		case len(s.events) > 0:
			filled = append(filled, s)
		case s.path != witness:
			err = errors.Join(err, w.dir.remove(s.path))
		}
	}
	return filled, witness, err
}

// move appends the events of submissions to the log, and then deletes their files.
func (w *Writer) move(author Author, submissions []submission) error {
	entries, ids := make(map[Class][]Entry), make(map[Class][]string)
	seq, offset := w.position(w.dir.node).Newest(), author.ClockOffset()
	for _, s := range submissions {
		for _, e := range s.events {
			if w.moved[e.ID] {
				continue
			}
			e.Node, e.ClockOffset = w.dir.node, offset.Seconds()
			seq = max(seq+1, author.Stamp())
			entry, err := NewEntry(seq, e)
			if err != nil || len(entry.Body)+len(entry.local) > MaxEntry/2 {
				w.noteLoss(e.Time, e.Time)
				continue
			}
			entry.Signature = author.Sign(entry)
			entries[e.Class()] = append(entries[e.Class()], entry)
			ids[e.Class()] = append(ids[e.Class()], e.ID)
		}
	}
	for _, class := range classes {
		done, err := w.append(stream{w.dir.node, class}, entries[class])
		for _, id := range ids[class][:done] {
			w.moved[id] = true
		}
		if err != nil {
			return err
		}
	}
	for _, s := range submissions {
		if s.path != "" {
			if err := w.dir.remove(s.path); err != nil {
				return err
			}
		}
		for _, e := range s.events {
			delete(w.moved, e.ID)
		}
	}
	return nil
}
