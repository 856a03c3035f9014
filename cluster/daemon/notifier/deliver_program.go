package notifier

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"mars/internal/sys/linux"
)

// programPath is the PATH of a program, which inherits nothing from marsd: its environment can have the cluster secret.
const programPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// outputDelay is how long the output of a program that has ended can stay open in a process that it has left behind.
const outputDelay = time.Second

// maxOutput is how many bytes of the output are kept.
const maxOutput = 400

// run executes a program with a standard input. A timeout kills it with all its descendants. After a normal end its
// children stay, because a sendmail can deliver in the background.
func run(ctx context.Context, line, env []string, stdin []byte) (output string, err error) {
	name := filepath.Base(line[0])
	program := linux.Program{Line: line, Env: append([]string{programPath}, env...), Stdin: stdin,
		Output: &linux.Tail{Limit: maxOutput}, OutputDelay: outputDelay, KeepsChildren: true}
	state, err := program.Run(ctx)
	if err != nil {
		return "", fmt.Errorf("%s cannot be started: %w", name, rootCause(err))
	}
	printed := strings.TrimSpace(oneLine(strings.ToValidUTF8(program.Output.String(), "?")))
	switch {
	case state.Success():
		return "", nil
	case ctx.Err() != nil:
		return printed, errTimeout
	}
	return printed, fmt.Errorf("%s has failed with %s", name, state)
}

func rootCause(err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	return err
}
