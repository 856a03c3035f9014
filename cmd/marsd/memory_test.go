package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"mars/internal/testkit/testutil"
)

// The code of the program is locked, and its heap is not.
func TestLockProgram(t *testing.T) {
	t.Cleanup(func() { _ = unix.Munlockall() })
	err := lockProgram()
	if errors.Is(err, unix.ENOMEM) || errors.Is(err, unix.EPERM) {
		testutil.Skip(t, "needs CAP_IPC_LOCK")
	}
	if err != nil {
		t.Fatal(err)
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	mappings := regexp.MustCompile(`(?m)^([0-9a-f]+-.*)\n(?s:.*?)^VmFlags:(.*)`).FindAllStringSubmatch(string(smaps), -1)
	if len(mappings) == 0 {
		t.Fatalf("no mappings in %s", smaps)
	}
	for _, mapping := range mappings {
		head, flags := mapping[1], mapping[2]
		isFile := strings.Contains(head, " /")
		isCode := isFile && strings.Contains(flags, " ex")
		locked := strings.Contains(flags, " lo")
		if (isCode && !locked) || (!isFile && locked) {
			t.Errorf("%s: locked is %v", head, locked)
		}
	}
}

// marsd lowers an ordinary OOM score, and keeps those of its unit and its pod.
func TestLowerOOMScore(t *testing.T) {
	file := filepath.Join(t.TempDir(), "oom_score_adj")
	for before, want := range map[string]string{"0\n": "-999", "984\n": "-999", "-997\n": "-997\n", "-1000\n": "-1000\n"} {
		if err := os.WriteFile(file, []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := lowerOOMScore(file); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(file)
		if err != nil || string(got) != want {
			t.Errorf("%q became %q (%v), want %q", before, got, err, want)
		}
	}
}
