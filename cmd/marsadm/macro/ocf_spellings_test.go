package macro

import (
	"errors"
	"sort"
	"testing"
	"time"

	"mars/internal/testkit/spellings"
)

func TestSpellings(t *testing.T) {
	spellings.Spans.Check(t, "max_loss", func(text string) (time.Duration, error) {
		if s := DecideOCF(replica, Started, text); s.Score == 0 {
			return 0, errors.New(s.Reason)
		}
		tooMuch := sort.Search(1<<30, func(seconds int) bool {
			return DecideOCF(replica.with(behind(time.Duration(seconds)*time.Second)), Started, text).Score == 0
		})
		return time.Duration(tooMuch-1) * time.Second, nil
	})
}
