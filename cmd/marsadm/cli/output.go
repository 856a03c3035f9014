package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"syscall"
)

// sink is an output stream that keeps its first error, so that a command does not report success although output is lost.
type sink struct {
	mu     sync.Mutex
	w      io.Writer
	err    error
	onFail func() // called once, with the first error
	board  *board // nil: no progress is shown
}

// Write writes text until the stream fails, and drops the rest.
func (s *sink) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return 0, s.err
	}
	if b := s.board; b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.draw("")
	}
	n, err := s.w.Write(p)
	s.err = err
	if err != nil && s.onFail != nil {
		s.onFail()
	}
	return n, err
}

// lineWriter writes to a stream that several workers share.
type lineWriter struct {
	*sink
	prefix   string // of each line
	terminal bool   // the text goes to a terminal, which text from other nodes must not control
}

func newLineWriter(w io.Writer) *lineWriter { return &lineWriter{sink: &sink{w: w}} }

// onTerminal returns a writer to the same stream that escapes control characters if terminal is set.
func (l *lineWriter) onTerminal(terminal bool) *lineWriter {
	return &lineWriter{l.sink, l.prefix, terminal}
}

// prefixed returns a writer to the same stream that adds prefix to each line.
func (l *lineWriter) prefixed(prefix string) *lineWriter {
	return &lineWriter{l.sink, l.prefix + prefix, l.terminal}
}

// write writes text. A terminal shows its control characters as escape sequences; a pipe gets the values as they are.
func (l *lineWriter) write(s string) { l.writeRaw(l.escaped(s)) }

func (l *lineWriter) escaped(s string) string {
	if !l.terminal {
		return s
	}
	return controls().ReplaceAllStringFunc(s, printable)
}

// writeColoured is write for a page, whose colours stay.
func (l *lineWriter) writeColoured(s string) {
	var b strings.Builder
	end := 0
	for _, at := range ownColours().FindAllStringIndex(s, -1) {
		b.WriteString(l.escaped(s[end:at[0]]) + s[at[0]:at[1]])
		end = at[1]
	}
	l.writeRaw(b.String() + l.escaped(s[end:]))
}

// writeRaw is write for text that controls the terminal on purpose. The caller has escaped all values in it.
func (l *lineWriter) writeRaw(s string) {
	if l.prefix != "" {
		s = l.prefix + strings.ReplaceAll(strings.TrimSuffix(s, "\n"), "\n", "\n"+l.prefix) + "\n"
	}
	_, _ = io.WriteString(l.sink, s) // the sink keeps the error
}

// writeError returns the first error of the stream.
func (l *lineWriter) writeError() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// errReaderGone is the result of a command that only prints, if its reader ends early, as in `marsadm view | head -1`.
var errReaderGone = errors.New("the reader of the output has closed it")

// stopOnError calls stop when the stream fails. It is for commands that only print. One that changes something continues without its
// output, because half a change would be worse.
func (l *lineWriter) stopOnError(stop func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.onFail = stop
}

// checkOutput returns the result of a command that has ended with err, and adds the error of lost output.
func (l *lineWriter) checkOutput(v *verb, err error) error {
	lost := l.writeError()
	var good checkExit
	if lost != nil && errors.As(err, &good) && good == 0 {
		err = nil // check has found no problem, but its output is lost
	}
	switch {
	case lost == nil, err != nil && !errors.Is(lost, syscall.EPIPE):
		return err
	case errors.Is(lost, syscall.EPIPE) && v.changes():
		return err
	case errors.Is(lost, syscall.EPIPE):
		return errReaderGone
	case v.changes():
		return fmt.Errorf("done, but output is missing: %w", lost)
	}
	return fmt.Errorf("output is missing: %w", lost)
}
