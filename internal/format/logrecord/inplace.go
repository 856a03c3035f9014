package logrecord

import "context"

// Suffices reports whether r can judge its next record by b, the bytes of the log from r.Offset on. That is so if b has
// the whole record, or the rest of the log.
func Suffices(r *Reader, b []byte) bool {
	if len(b) == 0 || r.avail() == 0 {
		return false
	}
	if int64(len(b)) >= min(r.avail(), MaxTotal) {
		return true
	}
	return len(b) >= HeaderSize && parseHeader(b).total <= len(b)
}

// NextIn returns the next record to a caller that already has bytes of the log from r.Offset on. If they suffice, it
// does not read the record from the file, and its Data can be a part of b. It does not change b.
func NextIn(ctx context.Context, r *Reader, b []byte) (*Record, error) {
	if ctx.Err() != nil || !Suffices(r, b) {
		return r.Next(ctx)
	}
	if !r.prevSeqRead {
		r.readPrevSeq()
	}
	r.release()
	r.buf = b
	rec, err := r.decodeNext()
	r.buf = nil
	return rec, err
}
