package scrub

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// A repair can choose the wrong copy. So the primary first saves the sectors that differ, as each member has them. It
// saves what fits, and continues.

// undoRoom decides how much a repair keeps of the sectors that it overwrites. All amounts are bytes.
type undoRoom struct {
	spare    func(bytes int64) error // see Config.Spare
	unlogged int64                   // what the repair has yet to log
	logFits  bool                    // all of that had room at the start
	used     int64
}

// take reserves room. It leaves enough for the log of the repair. If that needs the deletion of older logs anyway, it
// leaves three quarters of the room.
func (u *undoRoom) take(bytes int64) error {
	if u.used+bytes > maxKeptFile {
		return errors.New("the kept sectors have reached their limit of 1 GiB")
	}
	leave := 3 * (u.used + bytes)
	if u.logFits {
		leave = u.unlogged
	}
	if u.spare(bytes+leave) != nil {
		return errors.New("the space for logs is short")
	}
	u.used += bytes
	return nil
}

// keeper writes the file of kept sectors for one repair. It is safe for concurrent use.
type keeper struct {
	*env

	mu      wait.Mutex
	note    schema.RepairUndo
	room    undoRoom
	full    bool // nothing is kept from now on
	created bool // the name of the file is durable
}

// newKeeper returns the keeper for a repair that logs so many bytes. It continues after an interruption.
func (e *env) newKeeper(order schema.VerifyToken, bytes int64) *keeper {
	k := &keeper{env: e, note: schema.RepairUndo{Order: order}}
	k.room = undoRoom{spare: e.cfg.Spare, unlogged: bytes, logFits: e.cfg.Spare(bytes) == nil}
	if last := schema.RepairUndoable.Of(e.r.Res, e.r.Node).Get(e.r.Tree); last.Order == order {
		k.note = last
	}
	if info, err := e.r.FS.Lstat(e.keptFile(order.String())); err == nil {
		k.room.used = info.Size()
	}
	return k
}

func (k *keeper) isFull() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.full
}

// noteLogged is called when the repair has logged so many further bytes.
func (k *keeper) noteLogged(bytes int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.room.unlogged -= bytes
}

// miss publishes that the repair overwrites content without keeping it.
func (k *keeper) miss(why error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.missLocked(why)
}

func (k *keeper) missLocked(why error) {
	if k.note.Partial != "" {
		return
	}
	k.r.Log.Warn("verify: the repair goes on, but cannot be undone completely", logkey.Err, why)
	k.note = k.note.WithCause(why)
	k.r.Put(schema.RepairUndoable.Of(k.r.Res, k.r.Node).To(k.note))
}

// keep stores sectors durably if they fit.
func (k *keeper) keep(o overwritten) {
	line := o.encode()
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(o.Offsets) == 0 || k.full {
		return
	}
	err := k.room.take(int64(len(line)))
	if err == nil {
		err = k.store(line, o.losers)
	}
	if err != nil {
		k.full = true
		k.missLocked(err)
	}
}

// store appends a line, and publishes whose content it has. mu is held.
func (k *keeper) store(line []byte, losers []string) error {
	path := k.keptFile(k.note.Order.String())
	if err := k.appendLine(path, line); err != nil {
		return err
	}
	if !k.created {
		if err := k.r.FS.SyncDir(filepath.Dir(path)); err != nil {
			return err
		}
		k.created = true
	}
	members := slices.Concat(k.note.Members, losers)
	slices.Sort(members)
	k.note.Members = slices.Compact(members)
	k.r.Put(schema.RepairUndoable.Of(k.r.Res, k.r.Node).To(k.note))
	return nil
}

func (k *keeper) appendLine(path string, line []byte) (err error) {
	f, err := k.r.FS.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	end, err := f.Size()
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(line, end); err != nil {
		return errors.Join(err, f.Truncate(end))
	}
	return f.Datasync()
}

// overwritten are sectors that a repair is going to overwrite on some members.
type overwritten struct {
	keptSectors
	losers []string
}

// contents has the same range of several copies.
type contents struct {
	off    int64
	copies map[string][]byte // by member
	// One copy was read before and after all others. Where these two differ, a client has written.
	before, after []byte
}

// overwrittenBy returns the sectors in which the copies differ from their new content.
func (c contents) overwrittenBy(right []byte) (o overwritten) {
	for at := 0; at+sectorSize <= len(right); at += sectorSize {
		sector := func(content []byte) []byte { return content[at:][:sectorSize] }
		var losers []string
		for m, content := range c.copies {
			if !bytes.Equal(sector(content), sector(right)) {
				losers = append(losers, m)
			}
		}
		if losers == nil || !bytes.Equal(sector(c.before), sector(c.after)) {
			continue
		}
		o.add(c, at, losers)
	}
	return o
}

// add adds the sector at an index of the contents.
func (o *overwritten) add(c contents, at int, losers []string) {
	if o.Copies == nil {
		o.keptSectors = keptSectors{Version: keptVersion, Copies: make(map[string][]byte)}
	}
	o.Offsets = append(o.Offsets, c.off+int64(at))
	for m, content := range c.copies {
		o.Copies[m] = append(o.Copies[m], content[at:][:sectorSize]...)
	}
	for _, m := range losers {
		if !slices.Contains(o.losers, m) {
			o.losers = append(o.losers, m)
		}
	}
}

// readCopies reads a range from the source of a piece with that index, and from the members that differ from it.
func (r *repairer) readCopies(ctx context.Context, p piece, source int, off int64, length int) (c contents, err error) {
	read := func(m string, spare []string) ([]byte, error) {
		data := make([]byte, length)
		return data, r.read(ctx, m, spare, data, off, r.eng.Status().IngestEnd)
	}
	readSource := func() ([]byte, error) { return read(p.from[source], p.from[source+1:]) }
	c = contents{off: off, copies: make(map[string][]byte)}
	if slices.Contains(p.others, r.r.Node) {
		if err := r.readOther(p, r.r.Node, c, read); err != nil {
			return c, err
		}
	}
	right, err := readSource()
	if err != nil {
		return c, err
	}
	for _, m := range p.from {
		c.copies[m] = right
	}
	for _, m := range p.others {
		if m == r.r.Node {
			continue
		}
		if err := r.readOther(p, m, c, read); err != nil {
			return c, err
		}
	}
	if own := c.copies[r.r.Node]; own != nil && slices.Contains(p.others, r.r.Node) { // it costs no round trip
		c.before = own
		c.after, err = read(r.r.Node, nil)
		return c, err
	}
	c.before = right
	c.after, err = readSource()
	return c, err
}

// readOther adds the copy of a member that differs from the source. It reads no untrusted backup node.
func (r *repairer) readOther(p piece, m string, to contents, read func(m string, spare []string) ([]byte, error)) error {
	if !trust.MaySupply(r.r.Tree, r.r.Res, m) {
		r.kept.miss(fmt.Errorf("%s is a backup node", m))
		return nil
	}
	data, err := read(m, p.from) // the sources shorten the wait for m
	switch {
	case err == nil:
		to.copies[m] = data
	case errors.Is(err, context.Canceled):
		return err
	default:
		r.kept.miss(err)
	}
	return nil
}
