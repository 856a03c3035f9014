package checksums

import (
	"testing"

	"mars/internal/format/schema"
)

func TestDecide(t *testing.T) {
	type share = schema.ChecksumCoverage
	for name, c := range map[string]struct {
		change func(*facts)
		want   action
		link   *share
	}{
		"complete":            {func(*facts) {}, keep, &share{Percent: 100}},
		"one block missing":   {func(f *facts) { f.Covered -= 4096 }, fill, &share{Percent: 99}},
		"dropped":             {func(f *facts) { f.Kept, f.Covered = false, 0 }, fill, &share{}},
		"during a resync":     {func(f *facts) { f.Covered, f.consistent = 0, false }, keep, nil},
		"turned off":          {func(f *facts) { f.wanted = false }, dropAsOff, nil},
		"off during a revert": {func(f *facts) { f.wanted, f.revertsEdit = false, true }, keep, nil},
		"off":                 {func(f *facts) { f.Kept, f.Covered, f.wanted = false, 0, false }, keep, nil},
		"space gets short":    {func(f *facts) { f.lacksSpace = true }, dropForSpace, &share{Percent: 100}},
		"while it is short":   {func(f *facts) { f.Kept, f.Covered, f.lacksSpace = false, 0, true }, keep, &share{NoSpace: true}},
	} {
		f := facts{Kept: true, Covered: 1 << 60, size: 1 << 60, wanted: true, consistent: true}
		c.change(&f)
		link, exists := f.coverage()
		if got := f.decide(); got != c.want || exists != (c.link != nil) || (exists && link != *c.link) {
			t.Errorf("%s: action %d and link %+v (%v), want %d and %+v", name, got, link, exists, c.want, c.link)
		}
	}
}
