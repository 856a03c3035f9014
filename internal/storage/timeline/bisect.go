package timeline

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
)

// Verdict is the result of one test of a bisection.
type Verdict int

// The verdicts.
const (
	Good Verdict = iota
	Bad
	Skip // the place cannot be tested
)

// Errors of Bisect.
var (
	ErrEndsGood  = errors.New("the test succeeds at the last recovery point")
	ErrNeverGood = errors.New("the test has failed at every recovery point that was tried")
)

// maxSkips is how many places Bisect skips before it stops.
const maxSkips = 50

// Boundary is the result of Bisect.
type Boundary struct {
	Good, Bad Place
	Write     Write // the record that leads from Good to Bad; zero if a gap or skipped places lie between them
	Hole      Hole  // the gap between them, if there is one
	Skipped   int   // places between them that could not be tested
}

// stop is a place with its distance from the start of the timeline: the bytes of log, and 1 for each gap.
type stop struct {
	Place
	distance int64
	next     Write // zero at the end of a range
	hole     Hole  // what follows the end of a range
	after    int64 // distance of the next place
}

// stopAt returns the last place up to a distance.
func (t Timeline) stopAt(ctx context.Context, distance int64) (stop, error) {
	start := int64(0)
	for i, p := range t.Points {
		if end := start + p.span(); distance >= end && i < len(t.Points)-1 {
			start = end
			continue
		}
		place, next, err := t.walk(ctx, p, func(w Write) bool { return start+w.distance <= distance })
		s := stop{Place: place, distance: start + Point{Log: place.Log}.Length(), next: next, after: start + next.distance}
		if next.distance == 0 {
			s.hole, s.after = p.Hole, s.distance+1
		}
		return s, err
	}
	return stop{}, t.outside(PointInTime{})
}

// span returns the distance from a base snapshot to the next one.
func (p Point) span() int64 {
	if p.Hole != "" {
		return p.Length() + 1
	}
	return p.Length()
}

// distanceOf returns the distance of a place from the start of the timeline. A restore point before the start counts as
// that.
func (t Timeline) distanceOf(place Place) (distance int64) {
	for _, p := range t.Points {
		if p.ID == place.Point {
			return distance + min(Point{Log: place.Log}.Length(), p.Length())
		}
		if p.ID < place.Point {
			distance += p.span()
		}
	}
	return distance
}

// Bisect returns two neighbouring places between from and to: test is Good at the first one, and Bad at the second one.
// test also gets the number of runs that will probably follow.
//
// If test is not Good at from, for example because a file did not exist yet, Bisect halves the distance to the end until
// it is.
func (t Timeline) Bisect(ctx context.Context, from, to Place, test func(at Place, left int) (Verdict, error)) (Boundary, error) {
	b := bisection{Timeline: t, ctx: ctx, test: test, record: t.averageRecord(ctx)}
	first, err := t.stopAt(ctx, t.distanceOf(from))
	if err != nil {
		return Boundary{}, err
	}
	last, err := t.stopAt(ctx, t.distanceOf(to))
	if err != nil {
		return Boundary{}, err
	}
	if first.distance > last.distance {
		return Boundary{}, fmt.Errorf("%v comes after %v", first.At, last.At)
	}
	switch v, err := test(last.Place, b.runs(first, last)+1); {
	case err != nil:
		return Boundary{}, err
	case v == Good:
		return Boundary{Good: last.Place}, ErrEndsGood
	case v == Skip:
		return Boundary{}, errors.New("the test cannot be skipped at the last recovery point")
	}
	good, err := b.findGood(first, last)
	if err != nil {
		return Boundary{}, err
	}
	return b.narrow([]stop{good, last})
}

// bisection is one call of Bisect.
type bisection struct {
	Timeline
	ctx    context.Context
	test   func(Place, int) (Verdict, error)
	record int64 // estimated bytes of a record
}

// averageRecord estimates the length of a record from the first ones.
func (t Timeline) averageRecord(ctx context.Context) int64 {
	for _, p := range t.Points {
		count := int64(0)
		place, _, _ := t.walk(ctx, p, func(Write) bool { count++; return count <= 1000 }) // after an error the next base snapshot is tried
		if n := (Point{Log: place.Log}).Length(); n > 0 {
			return n / min(count, 1000)
		}
	}
	return 1
}

// runs estimates how many tests find the boundary between two places.
func (b *bisection) runs(from, to stop) int {
	return bits.Len64(uint64((to.distance - from.distance) / b.record))
}

// between returns a place near the middle of two others, which are not neighbours.
func (b *bisection) between(from, to stop) (stop, error) {
	return b.stopAt(b.ctx, max(from.after, from.distance+(to.distance-from.distance)/2))
}

// findGood returns a place from at on where the test is Good.
func (b *bisection) findGood(at, last stop) (stop, error) {
	for at.distance < last.distance {
		v, err := b.test(at.Place, b.runs(at, last))
		if err != nil || v == Good {
			return at, err
		}
		if at, err = b.between(at, last); err != nil {
			return stop{}, err
		}
	}
	return stop{}, ErrNeverGood
}

// narrow finds the boundary. The first of known is Good, the last one is Bad, and the others were skipped.
func (b *bisection) narrow(known []stop) (Boundary, error) {
	for skips := 0; skips < maxSkips; {
		widest, width := -1, int64(0)
		for i, s := range known[:len(known)-1] {
			if w := known[i+1].distance - s.distance; s.after < known[i+1].distance && w > width {
				widest, width = i, w
			}
		}
		if widest < 0 {
			break
		}
		at, err := b.between(known[widest], known[widest+1])
		if err != nil {
			return Boundary{}, err
		}
		v, err := b.test(at.Place, max(0, b.runs(known[0], known[len(known)-1])-1))
		known = slices.Insert(known, widest+1, at)
		switch {
		case err != nil:
			return Boundary{Good: known[0].Place, Bad: known[len(known)-1].Place}, err
		case v == Good:
			known = known[widest+1:]
		case v == Bad:
			known = known[:widest+2]
		default:
			skips++
		}
	}
	found := Boundary{Good: known[0].Place, Bad: known[len(known)-1].Place, Skipped: len(known) - 2}
	if found.Skipped == 0 {
		found.Write, found.Hole = known[0].next, known[0].hole
	}
	return found, nil
}
