package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"

	"golang.org/x/sys/unix"
)

// sayFlusher is set when the test binary runs as marsd does at its start, and prints how many of its threads are not
// I/O flushers.
const sayFlusher = "MARSD_TEST_FLUSHER"

func TestMain(m *testing.M) {
	if os.Getenv(sayFlusher) == "" {
		os.Exit(m.Run())
	}
	execAsFlusher()
	if err := becomeFlusher(); err != nil {
		fmt.Println(err)
		return
	}
	comm, _ := os.ReadFile("/proc/self/comm")
	fmt.Printf("%d threads of %s are none; %s=%q\n", notFlushers(), strings.TrimSpace(string(comm)), flusherEnv, os.Getenv(flusherEnv))
}

// notFlushers counts the threads of this process without PF_MEMALLOC_NOIO and PF_LOCAL_THROTTLE, which PR_SET_IO_FLUSHER sets.
func notFlushers() (n int) {
	const flags = 0x180000
	list, _ := filepath.Glob("/proc/self/task/*/stat")
	for _, path := range list {
		b, err := os.ReadFile(path)
		if err != nil {
			continue // the thread has ended
		}
		_, rest, _ := strings.Cut(string(b), ") ")
		var f uint64
		if _, err := fmt.Sscan(strings.Fields(rest)[6], &f); err != nil || f&flags != flags {
			n++
		}
	}
	return n
}

// All threads of marsd are I/O flushers, with and without cgo. This test is linked with cgo, unless CGO_ENABLED=0 is
// set.
func TestFlusher(t *testing.T) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), sayFlusher+"=1")
	out, err := cmd.CombinedOutput()
	if errors.Is(unix.Prctl(prSetIOFlusher, 0, 0, 0, 0), syscall.EPERM) {
		if !strings.Contains(string(out), "CAP_SYS_RESOURCE") {
			t.Errorf("without CAP_SYS_RESOURCE the error must name it: %s", out)
		}
		testutil.Skip(t, "needs CAP_SYS_RESOURCE")
	}
	if want := fmt.Sprintf("0 threads of %.15s are none; %s=%q\n", filepath.Base(os.Args[0]), flusherEnv, ""); err != nil || string(out) != want {
		t.Errorf("%v, the output is %q, want %q", err, out, want)
	}
}
