package machine

import (
	"context"

	"mars/internal/sys/systemd"
)

// runOnVolume runs a program that uses a device or its mount, and returns its output. The end of ctx kills the program,
// but does not wait for it: it cannot end before its request has an answer, and that can need the next marsd.
func runOnVolume(ctx context.Context, program string, args ...string) (string, error) {
	return awaitOrAbandon(ctx, func() (string, error) { return systemd.Output(ctx, program, args...) })
}

// awaitOrAbandon returns the result of work, or the cause of ctx if that ends first.
func awaitOrAbandon(ctx context.Context, work func() (string, error)) (string, error) {
	type result struct {
		output string
		err    error
	}
	done := make(chan result, 1)
	go func() {
		output, err := work()
		done <- result{output, err}
	}()
	select {
	case r := <-done:
		return r.output, r.err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}
