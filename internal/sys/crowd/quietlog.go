package crowd

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// This file logs events that clients can cause as often as they like: at most one line for each kind and interval.

// QuietLogger writes at most one line for each kind and interval, and adds how many it has suppressed. Kinds must be
// constants, so that the map stays small.
type QuietLogger struct {
	log   *slog.Logger
	every time.Duration

	mu    sync.Mutex
	kinds map[string]*kind
}

type kind struct {
	next       time.Time
	suppressed int
}

// NewQuietLogger returns a Logger that writes to log.
func NewQuietLogger(log *slog.Logger, every time.Duration) *QuietLogger {
	return &QuietLogger{log: log, every: every, kinds: map[string]*kind{}}
}

// Warn logs a warning.
func (q *QuietLogger) Warn(kind, msg string, args ...any) { q.write(slog.LevelWarn, kind, msg, args) }

// Info is Warn at level info.
func (q *QuietLogger) Info(kind, msg string, args ...any) { q.write(slog.LevelInfo, kind, msg, args) }

func (q *QuietLogger) write(level slog.Level, name, msg string, args []any) {
	q.mu.Lock()
	k := q.kinds[name]
	if k == nil {
		k = &kind{}
		q.kinds[name] = k
	}
	now := time.Now()
	if now.Before(k.next) {
		k.suppressed++
		q.mu.Unlock()
		return
	}
	k.next = now.Add(q.every)
	n := k.suppressed
	k.suppressed = 0
	q.mu.Unlock()
	if n > 0 {
		args = append(args, "suppressed", n)
	}
	q.log.Log(context.Background(), level, msg, args...)
}
