package disk

import (
	"errors"

	"mars/logfile"
)

// Hold keeps the disk at one log position, so that it can be copied or snapshotted. Clients, replay and the log go on;
// only writeback waits.
type Hold struct {
	At logfile.Position // the disk is exactly the log up to here

	w     *Writer
	ended func(error)
}

// Hold keeps the disk as it is, at position at. ended is called if the hold ends before Release. The error says why a
// hold is not possible now. Turn is held.
func (w *Writer) Hold(at logfile.Position, ended func(error)) (*Hold, error) {
	switch {
	case w.hold != nil:
		return nil, errors.New("it is held already")
	case w.Syncing():
		return nil, errors.New("a full sync writes to it")
	}
	w.hold = &Hold{At: at, w: w, ended: ended}
	return w.hold, nil
}

// Held reports whether there is a hold. Turn is held.
func (w *Writer) Held() bool { return w.hold != nil }

// Release lets writeback go on.
func (h *Hold) Release() {
	h.w.Turn.Lock()
	if h.w.hold == h {
		h.w.hold = nil
	}
	h.w.Turn.Unlock()
	h.w.cfg.Wake()
}

// EndHold ends a hold because the disk is about to be written.
func (w *Writer) EndHold(why error) {
	w.Turn.Lock()
	defer w.Turn.Unlock()
	w.EndHoldLocked(why)
}

// EndHoldLocked is EndHold with Turn held.
func (w *Writer) EndHoldLocked(why error) {
	if h := w.hold; h != nil {
		h.ended(why)
		w.hold = nil
	}
}
