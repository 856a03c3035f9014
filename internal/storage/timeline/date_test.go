package timeline

import (
	"testing"
	"time"

	"mars/internal/testkit/spellings"
)

func TestSpellings(t *testing.T) {
	age := func(text string) (time.Duration, error) {
		m, err := ParsePointInTime(text, spellings.Now)
		return spellings.Now.Sub(m.Time), err
	}
	spellings.PointsInTime.Check(t, "a moment", age)
	spellings.Spans.Check(t, "SPAN ago", func(text string) (time.Duration, error) { return age(text + " ago") })
}
