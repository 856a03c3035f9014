package main

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// TestReaderOfMessagesHangs: marsd waits once, keeps the first lines in their order, and reports how many it has lost.
func TestReaderOfMessagesHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, to := io.Pipe()
		w, begin := newMessageWriter(to), time.Now()
		defer close(w.queue)
		const kept, lost = queuedMessages + 1, 7
		for i := range kept + lost {
			fmt.Fprintln(w, i)
		}
		if took := time.Since(begin); took != messageTimeout {
			t.Errorf("the messages have taken %v, want %v", took, messageTimeout)
		}
		lines := bufio.NewScanner(r)
		for i := range kept {
			lines.Scan()
			if lines.Text() != fmt.Sprint(i) {
				t.Fatalf("line %d is %q", i, lines.Text())
			}
		}
		lines.Scan()
		if !strings.HasSuffix(lines.Text(), fmt.Sprint("count=", lost)) {
			t.Errorf("the last line is %q, want the number of lost ones", lines.Text())
		}
		if err := lines.Err(); err != nil {
			t.Error(err)
		}
	})
}

// failing is a reader that is gone for its first lines.
type failing struct {
	strings.Builder
	failures int
}

func (f *failing) Write(p []byte) (int, error) {
	f.failures--
	if f.failures >= 0 {
		return 0, syscall.EPIPE
	}
	return f.Builder.Write(p)
}

func TestReaderOfMessagesIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &failing{failures: 2}
		w := newMessageWriter(to)
		defer close(w.queue)
		for _, line := range []string{"one", "two", "three"} {
			if _, err := fmt.Fprintln(w, line); err != nil {
				t.Error(err)
			}
		}
		if got := to.String(); !strings.HasPrefix(got, "three\n") || !strings.HasSuffix(got, "count=2\n") {
			t.Errorf("the reader has got %q, want the third line and the number of lost ones", got)
		}
		if n := w.lost.Load(); n != 2 {
			t.Errorf("the metric has %d lost lines after they were reported, want 2", n)
		}
	})
}
