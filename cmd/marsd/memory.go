package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// protectFromMemoryPressure prepares marsd for a machine whose memory is full of dirty pages that only marsd can write.
// It returns an error for each risk that remains. nbdfuse inherits all protections but the lock.
func protectFromMemoryPressure() []error {
	var risks []error
	note := func(risk string, err error) {
		if err != nil {
			risks = append(risks, fmt.Errorf("%s: %w", risk, err))
		}
	}
	note("marsd can wait for its own devices", becomeFlusher())
	note("the kernel can drop the code of marsd from memory", lockProgram())
	note("the kernel can kill marsd before its clients", lowerOOMScore("/proc/self/oom_score_adj"))
	note("a cgroup can stop marsd", checkCgroups(os.DirFS("/")))
	return risks
}

// mlockOnFault is the flag of mlock2(2) that locks each page at its first use.
const mlockOnFault = 1

// lockProgram keeps the used pages of the program and its libraries in memory. They are clean, so the kernel would drop
// them before the dirty pages of a device, and marsd would do nothing but read them again. mlockall does not fit,
// because it would also lock mapped logs, and keep Go from returning unused memory.
func lockProgram() error {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(maps)) {
		var start, end uintptr
		var mode string
		if _, err := fmt.Sscanf(line, "%x-%x %s", &start, &end, &mode); err != nil {
			return fmt.Errorf("parse the mapping %q: %w", line, err)
		}
		isFile := strings.Contains(line, " /")
		isPrivateAndReadable := strings.HasSuffix(mode, "p") && strings.HasPrefix(mode, "r")
		if !isFile || !isPrivateAndReadable {
			continue
		}
		_, _, errno := unix.Syscall(unix.SYS_MLOCK2, start, end-start, mlockOnFault)
		if errno != 0 {
			return fmt.Errorf("%w; give marsd CAP_IPC_LOCK", errno)
		}
	}
	return nil
}

// killedLast is the OOM score adjustment with which the kernel kills all ordinary processes first. With -1000, a marsd
// that alone exceeds the limit of its container would hang instead of being restarted.
const killedLast = "-999"

// lowerOOMScore writes killedLast to the file oom_score_adj. It keeps a negative value, which systemd or Kubernetes has
// set.
func lowerOOMScore(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	score, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return err
	}
	if score < 0 {
		return nil
	}
	err = os.WriteFile(file, []byte(killedLast), 0)
	if errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("%w; give marsd CAP_SYS_RESOURCE", err)
	}
	return err
}
