package archive

import (
	"context"
	"errors"
	"fmt"
	"io"

	"mars/internal/format/timeline"
)

// Disk gets the content of one volume. Reads can run beside writes.
type Disk interface {
	io.ReaderAt
	io.WriterAt
	// Zero makes a range read as zeroes, and frees its space if it can.
	Zero(off, length int64) error
}

// restorer is one call of Restore.
type restorer struct {
	*Place
	disks   map[string]Disk
	resumed bool
}

// loaded is an object with its data.
type loaded struct {
	*object
	data   []byte
	onDisk bool // the disks have the data, so it was not fetched
}

// Restore writes the moment to the disks of its volumes, whatever they contain. The caller syncs them. With resumed it
// fetches only the parts of images that the disks lack.
func (p *Place) Restore(ctx context.Context, disks map[string]Disk, resumed bool, progress Progress) error {
	r := restorer{p, disks, resumed}
	base := p.images[0].layout.Size()
	if err := r.write(base, max(0, p.Layout.Size()-base), nil); err != nil { // a device grows by zeroes
		return err
	}
	done, total := int64(0), storedBytes(p.all())
	layers := [][]*entry{p.all()}
	if resumed { // only the parts of one image, which do not overlap, are compared with the disks while others are written
		layers = append(p.parts[:len(p.parts):len(p.parts)], p.logs)
	}
	for _, layer := range layers {
		next := layer
		err := inOrder(ctx, layer, dataAhead, r.fetch, func(o loaded) error {
			done, next = done+o.stored.Size, next[1:]
			defer progress(done, total)
			return r.apply(o)
		})
		if _, faulty := errors.AsType[*ObjectError](err); faulty {
			return p.withNearest(err, next[0])
		} else if err != nil {
			return err
		}
	}
	return nil
}

// withNearest adds the last moment that does not need a faulty object to its error.
func (p *Place) withNearest(err error, faulty *entry) error {
	var last *entry
	for _, s := range p.Chain.order {
		if s.entry().State < faulty.State {
			last = s.entry()
		}
	}
	if last == nil {
		return err
	}
	return fmt.Errorf("%w; the nearest moment before it is %v (%s)", err, last.At, timeline.ExactText(last.Time.Local()))
}

func (r *restorer) fetch(e *entry, ctx context.Context) (l loaded, err error) {
	open := e.openAll
	if r.resumed && e.Kind != Log {
		open = e.openMap
	}
	if l.object, err = open(ctx); err != nil {
		return l, err
	}
	if l.onDisk = r.resumed && e.Kind != Log && r.hasData(l.object); !l.onDisk {
		l.data, err = l.readData(ctx)
	}
	return l, err
}

// hasData reports whether the disks have the data of a part of an image.
func (r *restorer) hasData(o *object) bool {
	var sum dataSum
	buf := make([]byte, o.bytes)
	for _, rec := range o.records {
		for piece := range r.Layout.Pieces(rec.Off, rec.Len) {
			if rec.Zero {
				break
			} else if piece.Hole {
				return false
			}
			n, _ := r.disks[piece.Volume].ReadAt(buf[:piece.Len], piece.Off) // after an error the sum differs
			sum.add(buf[:n])
		}
	}
	return sum == o.sum
}

func (r *restorer) apply(o loaded) (err error) {
	for _, rec := range r.recordsOf(o.object) {
		if rec.Zero {
			err = r.write(rec.Off, rec.Len, nil)
		} else if !o.onDisk {
			err = r.write(rec.Off, rec.Len, o.data[rec.data:])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// write writes a range of the address space; zeroes if data is nil.
func (r *restorer) write(addr, length int64, data []byte) (err error) {
	for piece := range r.Layout.Pieces(addr, length) {
		switch {
		case piece.Hole || piece.Len == 0: // the volume was removed before the moment
		case data == nil:
			err = r.disks[piece.Volume].Zero(piece.Off, piece.Len)
		default:
			_, err = r.disks[piece.Volume].WriteAt(data[piece.Addr-addr:][:piece.Len], piece.Off)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
