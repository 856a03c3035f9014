package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"mars/internal/storage/extent"
)

// An image leaves out the blocks that no member could read, and names them in Header.Lost. The next image reads them
// again, so the newest image of a moment names all that the moment can lack.

// errSectorsLost is wrapped by the fault of a moment that needs such blocks. Its objects are sound.
var errSectorsLost = errors.New("no member could read them")

// lacks returns the fault for ranges that an image has left out.
func (o *object) lacks(ranges extent.Ranges) error {
	return o.fault(&lackError{ranges})
}

// lackError has the ranges that a moment lacks.
type lackError struct{ ranges extent.Ranges }

func (e *lackError) Error() string {
	return fmt.Sprintf("lacks %d bytes, the first at %d: %v", e.ranges.Bytes(), e.ranges[0].Off, errSectorsLost)
}

func (e *lackError) Unwrap() error { return errSectorsLost }

// Lost returns the ranges of the moment that no member could read.
func (p *Place) Lost() extent.Ranges {
	if lack, ok := errors.AsType[*lackError](p.fault); ok {
		return lack.ranges
	}
	return nil
}

// RestoreExceptLost is Restore that leaves arbitrary bytes in the ranges of Lost.
func (p *Place) RestoreExceptLost(ctx context.Context, disks map[string]Disk, resumed bool, progress Progress) error {
	if p.Lost() == nil {
		return p.Restore(ctx, disks, resumed, progress)
	}
	missing, err := p.Salvage(ctx, disks, resumed, progress)
	if more := missing.Subtract(p.Lost()); len(more) > 0 {
		return fmt.Errorf("faulty objects have cost %d more bytes of the moment, the first at %d", more.Bytes(), more[0].Off)
	}
	return err
}

// validLost reports whether ranges ascend within a device of size bytes.
func validLost(ranges extent.Ranges, size int64) bool {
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

// checkNothingLost fails if the newest image of a loaded place lacks ranges that its logs do not overwrite.
func (p *Place) checkNothingLost(ctx context.Context) error {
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

// hasLost reports whether an image is known to leave out blocks.
func (e *entry) hasLost(ctx context.Context) bool {
	o, err := e.open(ctx)
	return err == nil && len(o.Lost) > 0
}

// LostInNewest returns the ranges that the newest image of the archive lacks.
func (a *Archive) LostInNewest(ctx context.Context) (lost extent.Ranges) {
	for _, end := range a.newestEnds() {
		path, _ := end.Chain.path(end.state.entry().State) // Check reports the errors
		images := slices.DeleteFunc(path, func(e *entry) bool { return e.Kind == Log })
		if len(images) == 0 {
			continue
		}
		if o, err := images[len(images)-1].open(ctx); err == nil {
			lost = lost.Union(o.Lost)
		}
	}
	return lost
}

// keepLostRanges keeps the moments that have a part of the ranges which the newest image lacks.
func (p *pruner) keepLostRanges(ctx context.Context) error {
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
