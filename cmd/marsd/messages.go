package main

import (
	"bytes"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"mars/internal/sys/wait"
)

const (
	// messageTimeout is how long marsd waits for the reader of its log messages. It waits only once per hang of the
	// reader.
	messageTimeout = 100 * time.Millisecond
	// queuedMessages is the number of lines that are kept while the reader hangs.
	queuedMessages = 4096
)

// messageWriter keeps a reader of the log messages that hangs or is gone from blocking marsd. It counts the lines that
// are lost, and reports their number when the reader takes lines again. While the reader keeps up, a line has been
// written when Write returns, so that a crash loses none.
type messageWriter struct {
	queue    chan message
	hangs    atomic.Bool  // until the queue is empty again
	lost     atomic.Int64 // since the start
	reported int64        // part of lost that the reader was told of; used by run only
}

type message struct {
	line    []byte
	written chan struct{}
}

// newMessageWriter starts a goroutine that lasts as long as the process.
func newMessageWriter(to io.Writer) *messageWriter {
	w := &messageWriter{queue: make(chan message, queuedMessages)}
	go w.run(to)
	return w
}

// Write takes one line. It never fails.
func (w *messageWriter) Write(line []byte) (int, error) {
	m := message{bytes.Clone(line), make(chan struct{})}
	select {
	case w.queue <- m:
	default:
		w.lost.Add(1)
		return len(line), nil
	}
	if !w.hangs.Load() {
		if !wait.AtMost(messageTimeout, m.written) {
			w.hangs.Store(true)
		}
	}
	return len(line), nil
}

func (w *messageWriter) run(to io.Writer) {
	for m := range w.queue {
		if _, err := to.Write(m.line); err != nil {
			w.lost.Add(1)
		} else if len(w.queue) == 0 {
			w.hangs.Store(false)
			w.reportLost(to)
		}
		close(m.written)
	}
}

func (w *messageWriter) reportLost(to io.Writer) {
	if n := w.lost.Load() - w.reported; n > 0 {
		if _, err := fmt.Fprintf(to,
			"level=WARN msg=\"messages were lost, because their reader did not take them\" count=%d\n", n); err == nil {
			w.reported += n
		}
	}
}
