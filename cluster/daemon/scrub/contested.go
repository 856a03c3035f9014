package scrub

import (
	"bytes"
	"context"
	"slices"

	"mars/cluster/model/trust"
	"mars/internal/storage/extent"
)

// A contested piece is decided sector by sector. A sector that nothing decides gets no source, so no copy changes there.

// dependsOnSector reports whether the sectors of a piece can have different sources. The log can decide some. In a tie,
// the others can agree on a sector that one member cannot read.
func (p piece) dependsOnSector() bool {
	return p.contested && (p.logged.KnowsAny(p.Range) || (p.damaged && len(p.from) == 0))
}

// divide returns the parts of a piece that need a repair, each with its sources. The error is that of a copy which
// could not be read; the parts are valid nevertheless.
//
// A part names only members, and the repair reads its content again. So a client may write meanwhile.
func (r *repairer) divide(ctx context.Context, p piece) (parts []piece, err error) {
	if !p.dependsOnSector() {
		return []piece{p}, nil
	}
	copies := make(map[string][]byte)
	for _, m := range slices.Concat(p.from, p.others) {
		if m != r.r.Node && !trust.MaySupply(r.r.Tree, r.r.Res, m) {
			continue
		}
		data := make([]byte, p.Len)
		if readErr := r.read(ctx, m, p.from, data, p.Off, r.eng.Status().IngestEnd); readErr != nil {
			err = readErr
			continue
		}
		copies[m] = data
	}
	parts = p.split(copies)
	for _, part := range parts {
		isOfMost := func(m string) bool { return slices.Contains(p.from, m) }
		if len(p.from) > 0 && len(part.from) > 0 && !slices.ContainsFunc(part.from, isOfMost) {
			r.overruled.Store(true)
		}
	}
	return parts, err
}

// split joins adjacent sectors with the same sources into parts. copies has the content of the piece, by member.
func (p piece) split(copies map[string][]byte) (parts []piece) {
	members := slices.Concat(p.from, p.others)
	for off := p.Off; off < p.End(); off += sectorSize {
		sector := extent.Between(off, min(off+sectorSize, p.End()))
		from, needed := p.sourcesOf(sector, members, copies)
		switch last := len(parts) - 1; {
		case !needed:
		case last >= 0 && parts[last].End() == off && slices.Equal(parts[last].from, from):
			parts[last].Len += sector.Len
		default:
			others := slices.DeleteFunc(slices.Clone(members), func(m string) bool { return slices.Contains(from, m) })
			parts = append(parts, piece{Range: sector, from: from, others: others})
		}
	}
	return parts
}

// sourcesOf returns the members that have the right content of a sector; none if nothing decides that. needed is false
// if all copies are known to be equal there.
func (p piece) sourcesOf(sector extent.Range, members []string, copies map[string][]byte) (from []string, needed bool) {
	content := func(m string) []byte { return copies[m][sector.Off-p.Off:][:sector.Len] }
	isComplete := len(copies) == len(members)
	differs := func(m string) bool { return !bytes.Equal(content(m), content(members[0])) }
	if isComplete && !slices.ContainsFunc(members, differs) {
		return members, p.damaged
	}
	for _, m := range members {
		if copies[m] != nil && p.logged.Confirms(content(m), sector.Off) {
			from = append(from, m)
		}
	}
	missingMayWin := !isComplete && p.logged.KnowsAny(sector)
	if from != nil || missingMayWin {
		return from, true
	}
	return p.from, true
}
