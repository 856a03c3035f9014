package main

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"mars/internal/sys/wait"
)

// blockedLimit is how long a reload waits for a thread that is blocked in the kernel.
const blockedLimit = 30 * time.Second

// checkThreads returns an error if a thread of this process stays blocked. execve would wait for that thread,
// and no device would be served meanwhile.
func checkThreads(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, blockedLimit, errors.New("a disk does not answer, and the new program would wait for it"))
	defer cancel()
	for blocked := blockedThreads(); len(blocked) > 0; {
		if err := wait.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
		now := blockedThreads()
		maps.DeleteFunc(blocked, func(thread, switches string) bool { return now[thread] != switches })
	}
	return nil
}

// blockedThreads returns the counts of context switches of the threads that no signal can interrupt.
func blockedThreads() map[string]string {
	blocked := make(map[string]string)
	files, _ := filepath.Glob("/proc/self/task/*/status")
	for _, file := range files {
		text, _ := os.ReadFile(file) // the thread may have exited
		if head, switches, ok := strings.Cut(string(text), "\nvoluntary_ctxt_switches:"); ok && strings.Contains(head, "\nState:\tD") {
			blocked[file] = switches
		}
	}
	return blocked
}
