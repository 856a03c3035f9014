package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/internal/storage/extent"
)

// An image leaves out the blocks that no member could read, and names them in Header.Lost. The next image reads them
// again, so the newest image of a recovery point names all that the recovery point can lack.

// errBadBlocks is wrapped by the fault of a recovery point that needs such blocks. Its objects are intact.
var errBadBlocks = errors.New("no member could read them")

// lacks returns the error for ranges that an image has left out.
func (o *object) lacks(ranges extent.Ranges) error {
	return o.fault(&lackError{ranges})
}

// lackError has the ranges that a recovery point lacks.
type lackError struct{ ranges extent.Ranges }

func (e *lackError) Error() string {
	return fmt.Sprintf("lacks %d bytes, the first at %d: %v", e.ranges.Bytes(), e.ranges[0].Off, errBadBlocks)
}

func (e *lackError) Unwrap() error { return errBadBlocks }

// BadBlocks returns the ranges of the recovery point that no member could read.
func (p *Place) BadBlocks() extent.Ranges {
	if lack, ok := errors.AsType[*lackError](p.fault); ok {
		return lack.ranges
	}
	return nil
}

// RestoreExceptBadBlocks restores a recovery point although it has bad blocks. Their ranges get arbitrary bytes.
func (p *Place) RestoreExceptBadBlocks(ctx context.Context, disks map[string]Disk, resumed bool, progress Progress) error {
	if p.BadBlocks() == nil {
		return p.Restore(ctx, disks, resumed, progress)
	}
	missing, err := p.Salvage(ctx, disks, resumed, progress)
	if more := missing.Subtract(p.BadBlocks()); len(more) > 0 {
		return fmt.Errorf("the recovery point lacks %d more bytes because of faulty objects, the first at %d", more.Bytes(), more[0].Off)
	}
	return err
}

// validBadBlocks reports whether ranges ascend within a device of size bytes.
func validBadBlocks(ranges extent.Ranges, size int64) bool {
	var end int64
	for _, r := range ranges {
		if r.Off < end || r.Len < 1 || r.Len > size-r.Off {
			return false
		}
		end = r.End()
	}
	return true
}

// newestImage returns the image on which the logs lie.
func (r *recipe) newestImage() *object { return r.images[len(r.images)-1] }

// checkNoBadBlocks fails if the newest image of a loaded place lacks ranges that its logs do not overwrite.
func (p *Place) checkNoBadBlocks(ctx context.Context) error {
	lost := p.withinVolumes(p.newestImage().Lost)
	if lost == nil {
		return nil
	}
	err := inOrder(ctx, p.logs, headersAhead, (*entry).openMap, func(o *object) error {
		for _, r := range p.recordsOf(o) {
			lost = subtract(lost, r.Range)
		}
		return nil
	})
	if err != nil || len(lost) == 0 {
		return err
	}
	return p.newestImage().lacks(lost)
}

// withinVolumes returns the parts of ranges that belong to the volumes of the place.
func (p *Place) withinVolumes(ranges extent.Ranges) (parts extent.Ranges) {
	for _, r := range ranges {
		for piece := range p.Layout.Pieces(r.Off, r.Len) {
			if !piece.Hole {
				parts.Add(extent.Range{Off: piece.Addr, Len: piece.Len})
			}
		}
	}
	return parts
}

// hasBadBlocks reports whether an image is known to leave out blocks.
func (e *entry) hasBadBlocks(ctx context.Context) bool {
	o, err := e.open(ctx)
	return err == nil && len(o.Lost) > 0
}

// BadBlocksInNewest returns the ranges that the newest image of the archive lacks.
func (a *Archive) BadBlocksInNewest(ctx context.Context) (lost extent.Ranges) {
	for _, end := range a.newestEnds() {
		lost = lost.Union(end.imageHeader(ctx).Lost)
	}
	return lost
}

// imageHeader returns the header of the image on which a place lies. If the place is not loaded, that is the last image
// up to it. The header is empty if it cannot be read; Check reports why.
func (p *Place) imageHeader(ctx context.Context) *Header {
	if len(p.images) > 0 {
		return &p.newestImage().Header
	}
	path, _ := p.Chain.path(p.state.entry().State)
	images := slices.DeleteFunc(path, func(e *entry) bool { return e.Kind == Log })
	if len(images) == 0 {
		return &Header{}
	}
	o, err := images[len(images)-1].open(ctx)
	if err != nil {
		return &Header{}
	}
	return &o.Header
}

// keepBadBlocks keeps the recovery points that have a part of the ranges which the newest image lacks.
func (p *pruner) keepBadBlocks(ctx context.Context) error {
	if len(p.lost) == 0 {
		return nil
	}
	has := make(map[*state]bool)
	for _, s := range p.order {
		has[s] = has[s.parent]
		if s.whole {
			o, err := s.image.openOrLost(ctx)
			if err != nil {
				return err
			}
			has[s] = len(p.lost.Subtract(o.Lost)) > 0
		}
		if !has[s] {
			continue
		}
		if !p.needed[s.entry()] {
			p.result.Spared.addAll(s.entry())
		}
		p.keep(s.entry())
		p.needed[p.note()] = true
		p.needed[p.report()] = true
		if has[s.parent] {
			p.keep(s.log)
		}
	}
	return nil
}
