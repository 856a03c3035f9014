package disk

import (
	"errors"

	"mars/logfile"
)

// Freeze keeps the disk at one log position, so that it can be copied or snapshotted. Clients, replay and the log go on;
// only writeback waits.
type Freeze struct {
	At logfile.Position // the disk is exactly the log up to here

	w     *Writer
	ended func(error)
}

// Freeze keeps the disk as it is, at position at. ended is called if the freeze ends before Release. The error says why
// a freeze is not possible now. Turn is held.
func (w *Writer) Freeze(at logfile.Position, ended func(error)) (*Freeze, error) {
	switch {
	case w.freeze != nil:
		return nil, errors.New("it is frozen already")
	case w.Syncing():
		return nil, errors.New("a resync is writing to it")
	}
	w.freeze = &Freeze{At: at, w: w, ended: ended}
	return w.freeze, nil
}

// Held reports whether the disk is frozen. Turn is held.
func (w *Writer) Held() bool { return w.freeze != nil }

// Release lets writeback go on.
func (h *Freeze) Release() {
	h.w.Turn.Lock()
	if h.w.freeze == h {
		h.w.freeze = nil
	}
	h.w.Turn.Unlock()
	h.w.cfg.Wake()
}

// EndFreeze ends a freeze because the disk is about to be written.
func (w *Writer) EndFreeze(why error) {
	w.Turn.Lock()
	defer w.Turn.Unlock()
	w.EndFreezeLocked(why)
}

// EndFreezeLocked ends a freeze for a caller that holds Turn.
func (w *Writer) EndFreezeLocked(why error) {
	if h := w.freeze; h != nil {
		h.ended(why)
		w.freeze = nil
	}
}
