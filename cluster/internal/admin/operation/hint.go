package operation

import (
	"errors"
	"time"

	"mars/cluster/internal/admin/refusal"
)

// LeaveGrace is how long a command waits until the other nodes know that a host has left.
const LeaveGrace = 10 * time.Second

// WithHint adds a hint to the error of a wait that has reached its time-out.
func WithHint(err error, hint string) error {
	var late *refusal.TimeoutError
	if errors.As(err, &late) {
		late.Hint = hint
	}
	return err
}
