package eventlog

import (
	"context"
	"log/slog"
	"strings"

	"mars/internal/sys/logkey"
)

// WithActions returns a logger that also records each line with the key logkey.Because as an action of marsd. So the
// journal and the event log have the same words, and a part of marsd needs nothing but its logger.
func WithActions(log *slog.Logger, node string, record func(...Event)) *slog.Logger {
	return slog.New(actionHandler{next: log.Handler(), record: record, known: action{host: node}})
}

// action has the attributes of a line that its event gets. All others can quote anything, and stay in the journal.
type action struct {
	host, resource, cause string
}

func (a *action) note(attr slog.Attr) bool {
	switch attr.Key {
	case logkey.Resource:
		a.resource = attr.Value.String()
	case logkey.Because:
		a.cause = attr.Value.String()
	}
	return true
}

type actionHandler struct {
	next   slog.Handler
	record func(...Event)
	known  action // from the attributes of the logger
}

// Enabled is true from the level Info on, so that the level of the journal does not change the event log.
func (h actionHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || h.next.Enabled(ctx, level)
}

func (h actionHandler) Handle(ctx context.Context, line slog.Record) error {
	a := h.known
	line.Attrs(a.note)
	if a.cause != "" {
		what, _, _ := strings.Cut(line.Message, "; ") // advice follows
		e := Event{Kind: Action, Host: a.host, Cause: a.cause, Text: what + ", because " + a.cause}
		if a.resource != "" {
			e.Resources = []string{a.resource}
		}
		h.record(e)
	}
	if !h.next.Enabled(ctx, line.Level) {
		return nil
	}
	return h.next.Handle(ctx, line)
}

func (h actionHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, attr := range attrs {
		h.known.note(attr)
	}
	h.next = h.next.WithAttrs(attrs)
	return h
}

func (h actionHandler) WithGroup(name string) slog.Handler {
	h.next = h.next.WithGroup(name)
	return h
}
