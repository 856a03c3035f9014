package archive

import (
	"context"
	"io"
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

// Restore writes the recovery point to the disks of its volumes, whatever they contain. The caller syncs them. With
// resumed it fetches only the parts of images that the disks lack. After a faulty object it goes on with another
// source, if there is one.
func (p *Place) Restore(ctx context.Context, disks map[string]Disk, resumed bool, progress Progress) error {
	if p.fault != nil {
		return p.fault
	}
	r := restorer{p, disks, resumed}
	for {
		fault := r.run(ctx, progress)
		if !p.search.faults.add(fault) {
			return fault
		}
		next, err := p.search.choose(ctx)
		if err != nil && !isFault(err) {
			return err
		}
		if err != nil || !next.Layout.Same(p.Layout) {
			return p.search.withNearest(ctx, fault, p.Time)
		}
		p.search.warn("%v; the restore goes on with other objects", fault)
		p.Chain = next.Chain
		p.state = next.state
		p.next = next.next
		p.count = next.count
		p.recipe = next.recipe
		r.resumed = true
	}
}

func (r *restorer) run(ctx context.Context, progress Progress) error {
	layers := [][]*entry{r.all()}
	done := int64(0)
	total := storedBytes(r.all())
	if r.resumed {
		layers = layersOf(layers[0])
	}
	err := r.zeroGrowth(r.images[0])
	for i := 0; i < len(layers) && err == nil; i++ {
		err = inOrder(ctx, layers[i], dataAhead, r.fetch, func(o loaded) error {
			done += o.stored.Size
			defer progress(done, total)
			return r.apply(o)
		})
	}
	return err
}

// zeroGrowth clears the part by which the device has grown since its base.
func (r *restorer) zeroGrowth(base *object) error {
	return r.write(base.layout.Size(), max(0, r.Layout.Size()-base.layout.Size()), nil)
}

// layersOf splits a list between images. Only the parts of one image, which do not overlap, may be compared with the disks
// while others are written.
func layersOf(list []*entry) (layers [][]*entry) {
	for i, e := range list {
		if i == 0 || (e.Kind != Log && e.State != list[i-1].State) {
			layers = append(layers, nil)
		}
		layers[len(layers)-1] = append(layers[len(layers)-1], e)
	}
	return layers
}

func (r *restorer) fetch(e *entry, ctx context.Context) (l loaded, err error) {
	open := e.openAll
	if r.resumed && e.Kind != Log {
		open = e.openMap
	}
	if l.object, err = open(ctx); err != nil {
		return l, err
	}
	l.onDisk = r.resumed && e.Kind != Log && r.hasData(l.object)
	if !l.onDisk {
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
			}
			if piece.Hole {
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
		case piece.Hole || piece.Len == 0: // the volume was removed before the recovery point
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
