package sandbox

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// This file has the first process of a sandbox. When it ends, the kernel kills all others.

func init() {
	if len(os.Args) == 1 && os.Args[0] == processName && os.Getpid() == 1 {
		runFirstProcess()
	}
}

func runFirstProcess() {
	go func() {
		_, _ = io.Copy(io.Discard, os.NewFile(lifelineFD, "lifeline")) // an error also means that the caller is gone
		os.Exit(1)
	}()
	if json.NewEncoder(os.NewFile(reportFD, "report")).Encode(carryOut()) != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

func carryOut() report {
	var job Job
	if err := json.NewDecoder(os.Stdin).Decode(&job); err != nil {
		return report{Setup: "read the job: " + err.Error()}
	}
	if err := isolate(job); err != nil {
		return report{Setup: err.Error()}
	}
	for i, step := range job.Steps {
		if err := step.carryOut(); err != nil {
			fmt.Println(err)
			return report{Failed: &StepError{Step: i, ExitCode: exitCodeOf(err)}}
		}
	}
	return report{}
}

func (s Step) carryOut() error {
	switch {
	case s.Mount != nil:
		return s.Mount.carryOut()
	case s.Unmount != "":
		fmt.Println("+ umount", s.Unmount)
		return unix.Unmount(s.Unmount, 0)
	}
	return execute(s.Program, dropPrivileges)
}

func (m Mount) carryOut() error {
	for dir := m.Point; dir != "/"; dir = filepath.Dir(dir) {
		if info, err := os.Lstat(dir); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			return fmt.Errorf("the mount point %s has the symlink %s in its path", m.Point, dir)
		}
	}
	if err := os.MkdirAll(m.Point, 0o755); err != nil {
		return err
	}
	mount, err := exec.LookPath("mount")
	if err != nil {
		return err
	}
	keepPrivileges := func() error { return nil }
	return execute([]string{mount, "--no-mtab", "--types", m.Type, "--options", m.Options, m.Device, m.Point}, keepPrivileges)
}

// exitError is the end of a program that has not succeeded.
type exitError syscall.WaitStatus

func (e exitError) Error() string {
	if status := syscall.WaitStatus(e); status.Signaled() {
		return "signal: " + status.Signal().String()
	}
	return fmt.Sprintf("exit code %d", exitCodeOf(e))
}

func exitCodeOf(err error) int {
	var exit exitError
	if !errors.As(err, &exit) {
		return -1
	}
	return syscall.WaitStatus(exit).ExitStatus()
}

// execute runs a program. Priorities and capabilities belong to a thread, so it starts the program from one of its own.
func execute(args []string, prepare func() error) error {
	fmt.Println("+", strings.Join(args, " "))
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		lowerPriority()
		err := prepare()
		if err == nil {
			err = cmd.Start()
		}
		started <- err
	}()
	if err := <-started; err != nil {
		return err
	}
	return reapUntil(cmd.Process.Pid)
}

// reapUntil waits for a child. It also reaps orphans, because a program can wait until a daemon of its own is gone.
func reapUntil(child int) error {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return err
		case pid == child && status.ExitStatus() == 0:
			return nil
		case pid == child:
			return exitError(status)
		}
	}
}

// lowerPriority undoes what the thread has inherited from a daemon that serves block devices. It ignores errors,
// because a container or an old kernel can refuse each call.
func lowerPriority() {
	const nice = 10
	_ = unix.Prctl(unix.PR_SET_IO_FLUSHER, 0, 0, 0, 0)
	_ = unix.Setpriority(unix.PRIO_PROCESS, 0, nice) // the priority for I/O follows it
}

// forbidden has the capabilities with which a program could leave the sandbox, or disturb the machine.
var forbidden = []uintptr{
	unix.CAP_SYS_ADMIN, unix.CAP_MKNOD, unix.CAP_SYS_PTRACE, unix.CAP_DAC_READ_SEARCH,
	unix.CAP_SYS_RAWIO, unix.CAP_SYS_MODULE, unix.CAP_SYS_BOOT, unix.CAP_SYS_TIME,
}

// dropPrivileges takes the forbidden capabilities from the programs that this thread starts.
func dropPrivileges() error {
	for _, capability := range forbidden {
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0); err != nil {
			return fmt.Errorf("drop a capability: %w", err)
		}
	}
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return fmt.Errorf("read the capabilities: %w", err)
	}
	sets[0].Inheritable = 0 // root would get these in spite of the bounding set
	sets[1].Inheritable = 0
	return unix.Capset(&header, &sets[0])
}
