package linux

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// This file has the supervisor, the parent process of a Program. It is the calling program, executed again, and this
// package takes it over before its main function begins.
//
// The supervisor is a subreaper, so each orphan among the descendants of the program becomes its child. Nothing simpler
// finds them all: su and setsid leave the process group, and a PAM session leaves the cgroup. A PID namespace needs
// root, and would hide the application from its health check.

// supervisorName tells the executed program to be the supervisor.
const supervisorName = "mars-supervisor"

// The further files of the supervisor.
const (
	// jobFD is a pipe with one job. Its end stops the program, so the death of the caller does that, too.
	jobFD = 3
	// resultFD gets one jobResult.
	resultFD = 4
)

// job is no part of the command line of the supervisor, where a check that uses pgrep would find it.
type job struct {
	Line          []string
	KeepsChildren bool
}

type jobResult struct {
	StartError syscall.Errno // 0: the program has run
	Exit       Exit
}

func init() {
	if len(os.Args) == 1 && os.Args[0] == supervisorName {
		runSupervisor()
	}
}

func runSupervisor() {
	unix.CloseOnExec(jobFD)
	unix.CloseOnExec(resultFD)
	lifeline := os.NewFile(jobFD, "job")
	var j job
	if json.NewDecoder(lifeline).Decode(&j) != nil {
		syscall.Exit(1)
	}
	cancelled := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, lifeline) // an error also means that the caller is gone
		close(cancelled)
	}()
	result := supervise(j, cancelled)
	_ = json.NewEncoder(os.NewFile(resultFD, "result")).Encode(result) // the caller can be gone
	syscall.Exit(0)
}

// supervise runs a job until its program ends, or until it is cancelled.
func supervise(j job, cancelled <-chan struct{}) (result jobResult) {
	childEnded := make(chan os.Signal, 1)
	signal.Notify(childEnded, syscall.SIGCHLD)
	program, err := startAsSubreaper(j.Line)
	if err != nil {
		result.StartError = syscall.EINVAL
		errors.As(err, &result.StartError)
		return result
	}
	for {
		select {
		case <-cancelled:
			_ = unix.Kill(-program, unix.SIGKILL) // also reaches the children of a process that hangs in the kernel
			killDescendants()
			return jobResult{Exit: Exit(syscall.SIGKILL)}
		case <-childEnded:
		}
		if exit, hasEnded := reap()[program]; hasEnded {
			if !j.KeepsChildren {
				killDescendants()
			}
			return jobResult{Exit: exit}
		}
	}
}

func startAsSubreaper(line []string) (pid int, _ error) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	// The supervisor has inherited the protection of marsd from the OOM killer.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("0"), 0)
	attr := &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setpgid: true}}
	return syscall.ForkExec(line[0], line, attr)
}

// reap collects the children that have ended. It does not block.
func reap() map[int]Exit {
	ended := map[int]Exit{}
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		if err != nil || pid == 0 {
			return ended
		}
		ended[pid] = Exit(status)
	}
}

// killDescendants kills one generation after the other, until no child is left that it may kill.
func killDescendants() {
	for hasChild(unix.P_ALL, 0) && killChildren() > 0 {
		_, _ = syscall.Wait4(-1, nil, 0, nil) // after an interruption the loop comes here again
		reap()
	}
}

// killChildren cannot hit a stranger, because a child keeps its ID until this process reaps it.
func killChildren() (killed int) {
	entries, _ := os.ReadDir("/proc") // without it, no child can be found
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || !hasChild(unix.P_PID, pid) {
			continue
		}
		if unix.Kill(pid, unix.SIGKILL) == nil {
			killed++
		}
	}
	return killed
}

// hasChild reports whether a child matches a selector of waitid(2). It reaps none.
func hasChild(idType, id int) bool {
	return unix.Waitid(idType, id, new(unix.Siginfo), unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) == nil
}
