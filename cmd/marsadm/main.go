// Command marsadm controls a MARS cluster and shows its state. It reads and writes only the symlink tree; see `marsadm help`.
package main

import (
	"context"
	"os"
	"runtime/debug"

	"golang.org/x/sys/unix"

	"mars/cluster/cli"
)

func main() {
	// A command runs so briefly that less garbage collection is worth more than the memory.
	debug.SetGCPercent(400)
	ctx, end := untilSignal(context.Background())
	env := cli.Env{InTerminal: isTerminal(os.Stdin), ErrTerminal: isTerminal(os.Stderr), OutTerminal: isTerminal(os.Stdout)}
	code := cli.Run(ctx, os.Args[1:], os.Stdout, os.Stderr, env)
	end()
	os.Exit(code)
}

func isTerminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}
