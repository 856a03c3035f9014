package testutil

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// failed records how a test fails.
type failed struct {
	testing.TB
	text string
}

func (f *failed) Helper() {}

func (f *failed) Fatalf(format string, args ...any) {
	f.text = fmt.Sprintf(format, args...)
	panic(f)
}

func TestWaitForEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &failed{}
		begin := time.Now()
		func() {
			defer func() { recover() }()
			WaitFor(f, time.Minute, "the impossible", func() bool { return false })
		}()
		if !strings.Contains(f.text, "the impossible") || time.Since(begin) < time.Minute {
			t.Errorf("after %v: %q", time.Since(begin), f.text)
		}
		end := time.Now().Add(time.Minute)
		WaitFor(t, 2*time.Minute, "a minute has passed", func() bool { return time.Now().After(end) })
	})
}
