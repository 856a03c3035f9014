package past

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"syscall"

	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/extent"
	"mars/internal/format/snapshot"
	"mars/internal/format/volume"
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
)

const (
	window    = 1 << 20 // bytes that are read at once, and the longest range with data
	blockSize = 4096    // the unit in which content is compared
)

// inVolumes returns a function that calls visit for the parts of a range that belong to volumes. A rewind must not write
// to a removed volume: a replica can still have its disk.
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

// changes yields the frames of a snapshot in order, for the volumes of a layout. No frame with data crosses a multiple of
// window.
func changes(ctx context.Context, snap *snapshot.Snapshot, l volume.Layout, yield func(frame) error) error {
	return snapshot.Changes(ctx, snap, inVolumes(l, func(off, length int64) (err error) {
		for end := off + length; off < end && err == nil; {
			n, zero := end-off, false
			if n >= window { // for a short range the question costs as much as the read
				if n, zero, err = snap.Extent(off, end); err != nil {
					return err
				}
			}
			if zero {
				err, off = yield(frame{kindZeroes, off, n}), off+n
				continue
			}
			for stop := off + n; off < stop && err == nil; off += n {
				n = min(stop-off, window-off%window)
				err = yield(frame{kindData, off, n})
			}
		}
		return err
	}))
}

// send writes the stream of a snapshot.
func send(ctx context.Context, snap *snapshot.Snapshot, l volume.Layout, w io.Writer) error {
	out, buf := bufio.NewWriterSize(w, window), make([]byte, window)
	var near []frame // with data, in one window: each read of an old snapshot looks into all newer periods
	flush := func() error {
		if len(near) == 0 {
			return nil
		}
		start, last := near[0].Off, near[len(near)-1]
		if err := snap.ReadAt(buf[:last.Off+last.Len-start], start); err != nil {
			return err
		}
		for _, f := range near {
			_ = binary.Write(out, binary.BigEndian, f) // out keeps its first error
			if _, err := out.Write(buf[f.Off-start:][:f.Len]); err != nil {
				return err
			}
		}
		near = near[:0]
		return nil
	}
	add := func(f frame) error {
		if f.Kind != kindData || len(near) > 0 && near[0].Off/window != f.Off/window {
			if err := flush(); err != nil {
				return err
			}
		}
		if f.Kind == kindData {
			near = append(near, f)
			return nil
		}
		return binary.Write(out, binary.BigEndian, f)
	}
	if err := changes(ctx, snap, l, add); err != nil {
		return err
	}
	if err := add(frame{Kind: kindEnd}); err != nil {
		return err
	}
	return out.Flush()
}

// applier writes the blocks of a stream that differ from the device of a primary.
type applier struct {
	eng      *device.Engine
	progress func(compared int64)

	want, have []byte
	compared   int64 // bytes
	written    int64
}

// apply applies the stream that produce writes.
func (a *applier) apply(ctx context.Context, produce func(context.Context, io.Writer) error) error {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(produce(ctx, w))
	}()
	err := a.read(ctx, bufio.NewReader(r))
	cancel()
	r.Close()
	<-done
	return err
}

func (a *applier) read(ctx context.Context, r io.Reader) error {
	a.want, a.have = make([]byte, window), make([]byte, window)
	for ctx.Err() == nil {
		var f frame
		err := binary.Read(r, binary.BigEndian, &f)
		switch {
		case err == io.EOF:
			return io.ErrUnexpectedEOF
		case err != nil || f.Kind == kindEnd:
			return err
		case f.Off < 0 || f.Len <= 0 || f.Len > a.eng.Size()-f.Off:
			return fmt.Errorf("%w: the range %d+%d is not on the device", syscall.EPROTO, f.Off, f.Len)
		case f.Kind == kindZeroes:
			err = a.zero(ctx, f.Off, f.Off+f.Len)
		case f.Kind != kindData || f.Len > window:
			return fmt.Errorf("%w: frame %q of %d bytes", syscall.EPROTO, f.Kind, f.Len)
		default:
			if _, err = io.ReadFull(r, a.want[:f.Len]); err == nil {
				a.count(f.Len)
				err = a.write(a.want[:f.Len], f.Off)
			}
		}
		if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// write logs the blocks of want that the volumes lack at an address.
func (a *applier) write(want []byte, addr int64) error {
	return inVolumes(device.LayoutOf(a.eng), func(off, length int64) error {
		return a.writePiece(want[off-addr:][:length], off)
	})(addr, int64(len(want)))
}

// writePiece is write within one volume.
func (a *applier) writePiece(want []byte, off int64) error {
	have := a.have[:len(want)]
	readable := a.eng.ReadAt(have, off) == nil // the write repairs a bad sector
	var ops []nbd.Op
	for at := 0; at < len(want); at += blockSize {
		end := min(at+blockSize, len(want))
		if readable && bytes.Equal(want[at:end], have[at:end]) {
			continue
		}
		if n := len(ops); n == 0 || ops[n-1].Off+ops[n-1].Len != off+int64(at) {
			ops = append(ops, nbd.Op{Kind: nbd.OpWrite, Off: off + int64(at)})
		}
		op := &ops[len(ops)-1]
		op.Data = want[op.Off-off : end]
		op.Len, a.written = int64(len(op.Data)), a.written+int64(end-at)
	}
	for i, op := range ops {
		if extent.AllZero(op.Data) {
			ops[i].Kind, ops[i].Data = nbd.OpZeroes, nil
		}
	}
	if len(ops) == 0 {
		return nil
	}
	return a.eng.Submit(ops)
}

// zero makes a range read as zeroes.
func (a *applier) zero(ctx context.Context, off, end int64) error {
	clear(a.want)
	return eachWithData(ctx, a.eng, off, end, func(off, length int64) error {
		a.count(length)
		return a.write(a.want[:length], off)
	})
}

func (a *applier) count(compared int64) {
	a.compared += compared
	a.progress(a.compared)
}

// eachWithData calls visit for the parts of a range of the device that are not known to be zero, each of at most window
// bytes.
func eachWithData(ctx context.Context, eng *device.Engine, off, end int64, visit func(off, length int64) error) error {
	for off < end && ctx.Err() == nil {
		first, err := eng.Extents(nil, off, end, 1)
		if err != nil {
			return err
		}
		stop := off + first[0].Len
		for ; first[0].State&nbd.StateZero == 0 && off < stop && ctx.Err() == nil; off += window {
			if err := visit(off, min(window, stop-off)); err != nil {
				return err
			}
		}
		off = stop
	}
	return context.Cause(ctx)
}
