package macro

import (
	"context"
	"time"

	"mars/cluster/status"
	"mars/internal/format/value"
)

// Context is everything a macro may depend on: the state of the cluster, and what the macro language needs.
type Context struct {
	status.Context

	Timeout time.Duration // limit of %wait; errors younger than this are not listed, because they may disappear by themselves
	// StatusText returns the text of the status files of a resource that match a pattern (debug builds of the original write such files).
	StatusText func(res, pattern string) string
	// Warn prints a line to the error output.
	Warn func(line string)

	Lib  *Library          // where macros come from; nil: compiled-in ones only
	Vars map[string]string // further variables
	// Sleep pauses, and may put a newer Tree and clock into the Context. nil: no pause.
	Sleep func(ctx context.Context, d time.Duration) error
	// Observe is called with each value that a primitive or %readlink returns; it can be nil.
	Observe func(value string)
	// SetLink writes a link for %setlink; nil: that is an error.
	SetLink func(path, value string) error
	// Wait blocks until a condition of `marsadm wait-resource` holds.
	Wait func(ctx context.Context, res, cond string, limit time.Duration) error
}

// Number parses the leading decimal integer of a link value as the original does;
// anything else is 0.
func Number(s string) int64 { return value.LeadingInt(s) }
