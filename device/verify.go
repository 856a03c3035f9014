package device

import (
	"context"

	"mars/device/internal/logging"
	"mars/device/internal/request"
	"mars/logfile"
)

// Mark appends a barrier to the log of a primary, makes it durable, and returns the position after it. A barrier lets
// all members act at the same point in the order of writes: each engine whose disk reaches that position calls
// EngineConfig.AtMark, this one too. The token has 1 to 128 printable ASCII characters and no blank.
//
// Mark returns ErrState unless the engine logs, and ErrDirect in emergency mode. After an error the barrier can be in
// the log nevertheless, so the next call needs another token.
func (e *Engine) Mark(ctx context.Context, token string) (logfile.Position, error) {
	return e.logging.Barrier(ctx, token)
}

// Rewrite logs a range of a primary again, so that writeback and replay overwrite it on all members. Clients go on
// meanwhile, and the parts that they write keep their content. When Rewrite returns nil, the records are durable.
//
// The content comes from read, in pieces of up to 1 MiB; nil stands for this device. read must return the content at
// since or at a later position of this log, as ReadReplica of a secondary does.
//
// Rewrite returns ErrState unless the engine is logging during the whole call, and ErrDirect in emergency mode. After
// an error a part of the range can be logged; another call does no harm. Calls can be concurrent.
func (e *Engine) Rewrite(ctx context.Context, off, length int64,
	read func(ctx context.Context, p []byte, off int64, since logfile.Position) error,
) error {
	if read == nil {
		read = func(_ context.Context, p []byte, off int64, _ logfile.Position) error { return e.ReadAt(p, off) }
	}
	return e.logging.Rewrite(ctx, off, length, logging.Source{Read: read, IsHole: func(off, length int64) bool {
		first, err := e.Extents(nil, off, off+length, 1)
		return err == nil && first[0].Len == length && first[0].State&request.StateHole != 0
	}})
}
