package services

import (
	"context"
	"errors"
	"fmt"
	"math/bits"

	"mars/cluster/model/history"
	"mars/cluster/model/service"
	"mars/device"
	"mars/device/nbd"
	"mars/internal/format/volume"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// content is the part of a device.Space that tells what the volumes have. Its reads can block.
type content interface {
	Layout() volume.Layout
	Extents(dst []nbd.Extent, off, end int64, limit int) ([]nbd.Extent, error)
	ReadAt(p []byte, off int64) error
}

// isEmpty detects data that has no signature. A program may have written such data while the request to format was
// pending.
func (p *Part) isEmpty(ctx context.Context, name string) (bool, error) {
	engine := p.Engine()
	if engine == nil {
		return false, errors.New("the disk is closed")
	}
	order := service.FormatLink(p.Res, name).Get(p.Tree)
	written, err := p.writtenSince(ctx, engine, order.Log)
	if err != nil {
		p.Log.Info("the writes to the new volume are unknown, so marsd reads all of it", logkey.Err, err)
	}
	empty, err := hasOnlyZeroes(ctx, engine.Backend(), name, written)
	if err != nil {
		return false, fmt.Errorf("read %s: %w", volume.DeviceName(p.Res, name), err)
	}
	return empty, nil
}

// writtenSince returns what this node has written from the beginning of one of its logs on. A disk in a pool begins with
// zeroes, but a logical volume does not show that, and reading all of it can take hours.
func (p *Part) writtenSince(ctx context.Context, engine *device.Engine, seq int) (writtenParts, error) {
	base := logfile.Position{Log: logfile.Name{Seq: seq, Host: p.Node}}
	stretches, err := history.Read(p.Tree.Snapshot(), p.Res).Since(p.Node, engine.Status().Current, base)
	if err != nil {
		return writtenParts{}, err
	}
	parts := lists.Map(stretches, func(s history.Stretch) device.LogPart {
		return device.LogPart{Name: s.Log, From: s.From, To: s.To, Hole: s.Gap}
	})
	changes := device.NewDirtyBitmap(engine.Size(), device.DefaultGranule)
	if err := engine.Changes(ctx, changes, parts); err != nil {
		return writtenParts{}, err
	}
	return writtenPartsOf(changes), nil
}

// writtenParts has a bit for each granule before size. All that lies after size counts as written.
type writtenParts struct {
	size, granule int64
	bits          []byte
}

func writtenPartsOf(changes *device.DirtyBitmap) writtenParts {
	return writtenParts{changes.Size(), extent.FineGranule(changes.Size(), device.DefaultGranule), changes.Encode()}
}

// next returns the first written address from off on.
func (w writtenParts) next(off int64) int64 {
	for off < w.size {
		i := off / w.granule
		rest := w.bits[i/8] >> (i % 8)
		if rest&1 != 0 {
			break
		}
		unwritten := min(int64(bits.TrailingZeros8(rest)), 8-i%8)
		off = min((i+unwritten)*w.granule, w.size)
	}
	return off
}

// readSize is how many bytes hasOnlyZeroes reads at a time.
const readSize = 1 << 20

// hasOnlyZeroes checks a whole volume. It reads only the written parts that are not known to be zero.
func hasOnlyZeroes(ctx context.Context, c content, name string, written writtenParts) (bool, error) {
	layout := c.Layout()
	size := layout.SizeOf(name)
	if size == 0 {
		return false, errors.New("the volume does not exist yet")
	}
	for piece := range layout.PiecesOf(name, 0, size) {
		if zero, err := isZeroRange(ctx, c, written, piece.Addr, piece.Addr+piece.Len); !zero {
			return false, err
		}
	}
	return true, nil
}

func isZeroRange(ctx context.Context, c content, written writtenParts, off, end int64) (bool, error) {
	buffer := make([]byte, readSize)
	off = written.next(off)
	for off < end {
		if ctx.Err() != nil {
			return false, context.Cause(ctx)
		}
		extents, err := c.Extents(nil, off, end, 1)
		if err != nil {
			return false, err
		}
		length := extents[0].Len
		if extents[0].State&nbd.StateZero == 0 {
			length = min(length, readSize)
			if err := c.ReadAt(buffer[:length], off); err != nil || !extent.AllZero(buffer[:length]) {
				return false, err
			}
		}
		off = written.next(off + length)
	}
	return true, nil
}
