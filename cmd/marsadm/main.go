// Command marsadm controls a MARS cluster and shows its state. It reads and writes only the symlink tree; see `marsadm
// help`.
package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"syscall"

	"mars/cmd/marsadm/cli"
)

func main() {
	// A command runs so briefly that less garbage collection is worth more than the memory.
	debug.SetGCPercent(400)
	ctx, end := untilSignal(context.Background())
	code := cli.Run(ctx, os.Args[1:], os.Stdout, os.Stderr, cli.ProcessEnv())
	end()
	os.Exit(code)
}

// stopSignals make a command undo what is half done, and exit.
var stopSignals = []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP}

// untilSignal returns a context that the first of stopSignals cancels. end then kills the process with the same signal,
// so that a shell loop around marsadm stops, too. Signals that were ignored at the start stay ignored (nohup).
func untilSignal(parent context.Context) (ctx context.Context, end func()) {
	caught := make(chan os.Signal, 1)
	if list := slices.DeleteFunc(slices.Clone(stopSignals), signal.Ignored); len(list) > 0 {
		signal.Notify(caught, list...)
	}
	// While a channel receives SIGPIPE, a write to a closed pipe returns an error instead of killing the process.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	ctx, cancel := context.WithCancelCause(parent)
	received := make(chan syscall.Signal, 1)
	go func() {
		s := (<-caught).(syscall.Signal)
		received <- s
		cancel(errors.New("signal " + s.String()))
	}()
	return ctx, func() {
		select {
		case s := <-received:
			signal.Reset(s)
			if syscall.Kill(os.Getpid(), s) == nil {
				select {} // wait for the signal to arrive
			}
		default:
		}
	}
}
