package eventlog

// Expire deletes the segments whose entries all have a Seq below oldest. Then it brings each class within its limit:
// the node with the most entries loses its oldest ones, so that one busy node does not push out the others.
func (w *Writer) Expire(oldest int64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for st := range w.segments {
		for len(w.segments[st]) > 0 && w.endOfOldest(st) < oldest {
			if err := w.deleteOldest(st); err != nil {
				return err
			}
		}
	}
	for _, class := range classes {
		for st, ok := w.overLimit(class); ok; st, ok = w.overLimit(class) {
			if err := w.deleteOldest(st); err != nil {
				return err
			}
		}
	}
	return nil
}

// endOfOldest returns an upper limit for the Seq of the entries in the oldest segment of a stream.
func (w *Writer) endOfOldest(st stream) int64 {
	segments := w.segments[st]
	if len(segments) == 1 {
		return w.last[st]
	}
	return min(segments[1].first, segments[0].first+int64(segmentSpan))
}

// overLimit returns the largest stream of a class that exceeds its limit. The newest segment of each stream stays,
// because it tells what this node has copied.
func (w *Writer) overLimit(class Class) (largest stream, ok bool) {
	var total, most int64
	for st, segments := range w.segments {
		if st.class != class {
			continue
		}
		var size int64
		for _, s := range segments {
			size += s.size
		}
		total += size
		if len(segments) > 1 && size > most {
			largest, most = st, size
		}
	}
	return largest, total > Limits[class] && most > 0
}

func (w *Writer) deleteOldest(st stream) error {
	if err := w.dir.remove(w.dir.pathOf(w.segments[st][0])); err != nil {
		return err
	}
	w.segments[st] = w.segments[st][1:]
	return nil
}
