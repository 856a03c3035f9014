package timeline

import (
	"os"
	"sort"
	"time"

	"mars/internal/format/logrecord"
)

// Bucket is an interval with the amount of log that was written in it.
type Bucket struct {
	From, To time.Time
	Written  int64 // bytes of log
	Kept     bool  // some recovery point of the interval can be opened
}

// Buckets divides the time from the oldest retained log up to now into n intervals. It is meant for a display: it reads
// only some headers of records, and leaves out what it cannot read.
func (t Timeline) Buckets(n int, now time.Time) []Bucket {
	var from time.Time
	for _, p := range t.Points {
		if len(p.Log) > 0 {
			from = p.Time
			break
		}
	}
	width := now.Sub(from) / time.Duration(n)
	if from.IsZero() || width <= 0 {
		return nil
	}
	list := make([]Bucket, n)
	for i := range list {
		list[i].From, list[i].To = from.Add(time.Duration(i)*width), from.Add(time.Duration(i+1)*width)
	}
	index := func(at time.Time) int { return min(max(0, int(at.Sub(from)/width)), n-1) }
	for _, r := range t.Ranges() {
		last := index(r.To.Time)
		if r.Hole == "" {
			last = n - 1
		}
		for i := index(r.From.Time); i <= last && r.Hole != HoleDaily; i++ {
			list[i].Kept = true
		}
	}
	for _, p := range t.Points {
		begin := p.Time
		for _, s := range p.Log {
			if s.Length() > 0 {
				t.spread(s, list[index(begin):index(Later(begin, s.Last))+1])
				begin = Later(begin, s.Last)
			}
		}
	}
	return list
}

// spread adds the bytes of a segment to the buckets in which they were written.
func (t Timeline) spread(s Segment, list []Bucket) {
	const step = 512 // bytes; the precision of the search
	at := s.Start
	if len(list) > 1 {
		f, err := t.Files.Open(s, os.O_RDONLY)
		if err != nil {
			return
		}
		defer f.Close()
		for i := range list[:len(list)-1] {
			steps := sort.Search(int((s.End-at)/step), func(k int) bool {
				stamp, _ := logrecord.StampAt(f, at+int64(k+1)*step-1)
				return !stamp.Before(list[i].To)
			})
			list[i].Written, at = list[i].Written+int64(steps)*step, at+int64(steps)*step
		}
	}
	list[len(list)-1].Written += s.End - at
}
