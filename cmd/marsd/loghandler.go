package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"syscall"
)

// newLogHandler writes lines of text. Lines for journald begin with their priority, as sd-daemon(3) describes it. lost
// returns how many lines could not be written.
func newLogHandler(w *os.File, level slog.Leveler) (h slog.Handler, lost func() int64) {
	out := newMessageWriter(w)
	if !isJournal(w, os.Getenv("JOURNAL_STREAM")) {
		return slog.NewTextHandler(out, &slog.HandlerOptions{Level: level}), out.lost.Load
	}
	return newJournalHandler(out, level), out.lost.Load
}

// isJournal reports whether w is the stream that systemd has named as DEVICE:INODE.
func isJournal(w *os.File, stream string) bool {
	st, err := w.Stat()
	if err != nil || stream == "" {
		return false
	}
	sys, ok := st.Sys().(*syscall.Stat_t)
	return ok && stream == fmt.Sprintf("%d:%d", sys.Dev, sys.Ino)
}

// journalHandler has one handler for each priority.
type journalHandler [4]slog.Handler

func newJournalHandler(w io.Writer, level slog.Leveler) journalHandler {
	var h journalHandler
	for i, priority := range []string{"<7>", "<6>", "<4>", "<3>"} { // debug, info, warning, error of syslog(3)
		h[i] = slog.NewTextHandler(prefixWriter{w, priority}, &slog.HandlerOptions{Level: level})
	}
	return h
}

func (h journalHandler) of(level slog.Level) slog.Handler {
	switch {
	case level < slog.LevelInfo:
		return h[0]
	case level < slog.LevelWarn:
		return h[1]
	case level < slog.LevelError:
		return h[2]
	}
	return h[3]
}

func (h journalHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.of(level).Enabled(ctx, level)
}

func (h journalHandler) Handle(ctx context.Context, r slog.Record) error {
	return h.of(r.Level).Handle(ctx, r)
}

func (h journalHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for i := range h {
		h[i] = h[i].WithAttrs(attrs)
	}
	return h
}

func (h journalHandler) WithGroup(name string) slog.Handler {
	for i := range h {
		h[i] = h[i].WithGroup(name)
	}
	return h
}

// prefixWriter puts a prefix before each line; slog writes whole lines.
type prefixWriter struct {
	to     io.Writer
	prefix string
}

func (p prefixWriter) Write(line []byte) (int, error) {
	if _, err := p.to.Write(append([]byte(p.prefix), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
}
