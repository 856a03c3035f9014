package pitr

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"

	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
)

// A stream has the ranges in which a snapshot can differ from the present: for each one a frame, and then its data.
// docs/internals/WIRE-PROTOCOL.md describes it.

// frame announces a range of the device.
type frame struct {
	Kind     byte
	Off, Len int64
}

// The kinds of frames.
const (
	kindData   = 'd'
	kindZeroes = 'z'
	kindEnd    = 'e'
	kindListed = 'l' // has data, for which the primary has to ask
	kindMore   = 'm' // ends a part of a list
)

const (
	pieceSize       = 1 << 20  // bytes that are read at once, and the longest range with data
	shortWindowHole = 16 << 10 // so many unwanted bytes cost less than another read
	blockSize       = 4096     // the unit in which content is compared
)

// inVolumes returns a function that calls visit for the parts of a range that belong to volumes. A rollback must not
// write to a removed volume: a replica can still have its disk.
func inVolumes(l volume.Layout, visit func(off, length int64) error) func(off, length int64) error {
	return func(off, length int64) error {
		for p := range l.Pieces(off, length) {
			if p.Hole {
				continue
			}
			if err := visit(p.Addr, p.Len); err != nil {
				return err
			}
		}
		return nil
	}
}

// changes yields the frames of a snapshot from an offset on, for the volumes of a layout. No frame with data crosses
// a multiple of pieceSize.
func changes(ctx context.Context, snap *snapshot.Snapshot, l volume.Layout, from int64, yield func(frame) error) error {
	return snapshot.ChangesFrom(ctx, snap, from, inVolumes(l, func(off, length int64) (err error) {
		for end := off + length; off < end && err == nil; {
			n, zero := end-off, false
			if n >= pieceSize { // for a short range the question costs as much as the read
				if n, zero, err = snap.Extent(off, end); err != nil {
					return err
				}
			}
			if zero {
				err, off = yield(frame{kindZeroes, off, n}), off+n
				continue
			}
			for stop := off + n; off < stop && err == nil; off += n {
				n = min(stop-off, pieceSize-off%pieceSize)
				err = yield(frame{kindData, off, n})
			}
		}
		return err
	}))
}

// nearReader reads the data of ascending frames. It joins the reads of neighbours within one piece.
type nearReader struct {
	read readFunc
	take func(f frame, data []byte) error
	near []frame
	buf  []byte
}

func (r *nearReader) add(f frame) (err error) {
	if last := len(r.near) - 1; last >= 0 && (r.near[0].Off/pieceSize != f.Off/pieceSize || f.Off > r.near[last].Off+r.near[last].Len+shortWindowHole) {
		err = r.flush()
	}
	r.near = append(r.near, f)
	return err
}

// flush passes the frames that were added to take.
func (r *nearReader) flush() error {
	if len(r.near) == 0 {
		return nil
	}
	start, last := r.near[0].Off, r.near[len(r.near)-1]
	length := int(last.Off + last.Len - start)
	r.buf = slices.Grow(r.buf[:0], length)[:length]
	err := r.read(r.buf, start)
	oneByOne := snapshot.IsBlockError(err) // that block can lie between the frames
	if err != nil && !oneByOne {
		return err
	}
	for _, f := range r.near {
		data := r.buf[f.Off-start:][:f.Len]
		if oneByOne {
			if err := r.read(data, f.Off); err != nil {
				return err
			}
		}
		if err := r.take(f, data); err != nil {
			return err
		}
	}
	r.near = r.near[:0]
	return nil
}

// send writes the stream of a snapshot, without some ranges.
func (p *Controller) send(ctx context.Context, snap *snapshot.Snapshot, l volume.Layout, leftOut extent.Ranges, w io.Writer) error {
	out := bufio.NewWriterSize(w, pieceSize)
	r := nearReader{read: p.readerOf(ctx, snap), take: func(f frame, data []byte) error {
		_ = binary.Write(out, binary.BigEndian, f) // out keeps its first error
		_, err := out.Write(data)
		return err
	}}
	add := func(f frame) error {
		if f.Kind == kindData {
			return r.add(f)
		}
		if err := r.flush(); err != nil {
			return err
		}
		return r.take(f, nil)
	}
	if err := changes(ctx, snap, l, 0, except(leftOut, add)); err != nil {
		return err
	}
	if err := add(frame{Kind: kindEnd}); err != nil {
		return err
	}
	return out.Flush()
}

// maxListed is how many frames sendList writes at most. Their data fills a window.
const maxListed = 16384

// sendList writes a part of the stream of a recovery point from an offset on, without the data.
func sendList(ctx context.Context, m *openPointInTime, l volume.Layout, from int64, w io.Writer) error {
	var list []frame
	errFull, last := errors.New("the list is full"), frame{Kind: kindEnd}
	err := changes(ctx, m.snap, l, from, except(m.leftOut, func(f frame) error {
		if len(list) == maxListed {
			return errFull
		}
		if f.Kind == kindData {
			f.Kind = kindListed
		}
		list = append(list, f)
		return nil
	}))
	if err == errFull {
		last.Kind = kindMore
	} else if err != nil {
		return err
	}
	return binary.Write(w, binary.BigEndian, append(list, last))
}

// readStream passes the frames that produce writes for a device of size bytes to take. data is valid during that call.
// more is true if the stream ends with kindMore.
func readStream(
	ctx context.Context, size int64, produce func(context.Context, io.Writer) error, take func(f frame, data []byte) error,
) (more bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	var producing sync.WaitGroup
	producing.Go(func() { w.CloseWithError(produce(ctx, w)) })
	defer producing.Wait()
	defer cancel()
	defer r.Close()
	var data []byte
	for in := bufio.NewReader(r); err == nil; {
		var f frame
		switch err = binary.Read(in, binary.BigEndian, &f); {
		case err == io.EOF:
			err = io.ErrUnexpectedEOF
		case err != nil:
		case f.Kind == kindEnd || f.Kind == kindMore:
			_, _ = in.ReadByte() // until produce has returned, so that its connection stays open
			return f.Kind == kindMore, nil
		case f.Off < 0 || f.Len <= 0 || f.Len > size-f.Off:
			err = fmt.Errorf("%w: the range %d+%d is not on the device", syscall.EPROTO, f.Off, f.Len)
		case f.Kind == kindZeroes, f.Kind == kindListed && f.Len <= pieceSize:
			err = take(f, nil)
		case f.Kind != kindData || f.Len > pieceSize:
			err = fmt.Errorf("%w: frame %q of %d bytes", syscall.EPROTO, f.Kind, f.Len)
		default:
			data = slices.Grow(data[:0], int(f.Len))[:f.Len]
			if _, err = io.ReadFull(in, data); err == nil {
				err = take(f, data)
			}
		}
	}
	return false, err
}
