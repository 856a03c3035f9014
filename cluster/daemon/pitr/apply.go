package pitr

import (
	"bytes"
	"context"
	"io"

	"mars/device"
	"mars/device/nbd"
	"mars/internal/storage/extent"
)

// applier writes the blocks of a stream that differ from the device of a primary.
type applier struct {
	eng      *device.Engine
	progress func(compared int64)

	want, have []byte
	compared   int64 // bytes
	written    int64
}

func newApplier(eng *device.Engine, progress func(compared int64)) *applier {
	return &applier{eng: eng, progress: progress, want: make([]byte, pieceSize), have: make([]byte, pieceSize)}
}

// apply applies the stream of this node that produce writes.
func (a *applier) apply(ctx context.Context, produce func(context.Context, io.Writer) error) error {
	_, err := readStream(ctx, a.eng.Size(), produce, func(f frame, data []byte) error { return a.take(ctx, f, data) })
	return err
}

// take applies one frame.
func (a *applier) take(ctx context.Context, f frame, data []byte) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case f.Kind == kindZeroes:
		return a.zero(ctx, f.Off, f.Off+f.Len)
	}
	a.count(f.Len)
	return a.write(data, f.Off)
}

// write logs the blocks of want that the volumes lack at an address.
func (a *applier) write(want []byte, addr int64) error {
	return inVolumes(a.eng.Layout(), func(off, length int64) error {
		return a.writePiece(want[off-addr:][:length], off)
	})(addr, int64(len(want)))
}

// writePiece logs the differing blocks of a piece that lies within one volume.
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

// eachWithData calls visit for the parts of a range of the device that are not known to be zero, each of at most pieceSize
// bytes.
func eachWithData(ctx context.Context, eng *device.Engine, off, end int64, visit func(off, length int64) error) error {
	for off < end && ctx.Err() == nil {
		first, err := eng.Extents(nil, off, end, 1)
		if err != nil {
			return err
		}
		stop := off + first[0].Len
		for ; first[0].State&nbd.StateZero == 0 && off < stop && ctx.Err() == nil; off += pieceSize {
			if err := visit(off, min(pieceSize, stop-off)); err != nil {
				return err
			}
		}
		off = stop
	}
	return context.Cause(ctx)
}
