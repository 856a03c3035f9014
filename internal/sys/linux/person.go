package linux

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// This file tells a command that a person has typed from one of a script. A terminal alone proves nothing: ssh -tt,
// Ansible and container runtimes give one to scripts.
//
// # Non-guarantees
//
//   - Commands that an interactive shell reads from a function or a sourced file count as typed. So do those of a
//     program at its terminal, unless the next line has arrived.
//   - A command counts as a script if a person has typed or pasted the next one ahead.
//   - A command counts as a script if its shell is unknown or not visible in /proc.

var (
	shells = strings.Fields("sh ash bash rbash dash zsh ksh ksh93 mksh yash csh tcsh fish nu")
	// launchers stay between a shell and the command that they start.
	launchers = strings.Fields("sudo sudo-rs doas su runuser time timeout nsenter unshare")
)

// TypedByPerson reports whether this process is the foreground job of an interactive shell, for which no further commands wait.
func TypedByPerson() bool {
	for child := readProcess(os.Getpid()); child.parent > 0; {
		parent := readProcess(child.parent)
		if !slices.Contains(launchers, parent.program) {
			foregroundJob := parent.group != child.group && parent.foreground == child.group
			return parent.isInteractiveShell() && foregroundJob && (parent.hasCommand() || !commandsQueued())
		}
		child = parent
	}
	return false
}

// commandsQueued reports whether more than an answer waits on the terminal. A question would consume a line of it.
func commandsQueued() bool {
	n, err := unix.IoctlGetUint32(unix.Stdin, unix.TIOCINQ)
	return err == nil && int(n) > len("yes\n")
}

type process struct {
	parent, group int
	foreground    int // the process group that owns its terminal; -1 without a terminal
	program       string
	args          []string
}

// readProcess returns the zero value for a process that cannot be read.
func readProcess(pid int) (p process) {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	var unused string
	afterName := string(stat[bytes.LastIndexByte(stat, ')')+1:])
	if _, err := fmt.Sscan(afterName, &unused, &p.parent, &p.group, &unused, &unused, &p.foreground); err != nil {
		return process{}
	}
	words := strings.Split(strings.TrimRight(string(line), "\x00"), "\x00")
	p.program, p.args = filepath.Base(strings.TrimPrefix(words[0], "-")), words[1:] // a login shell begins with -
	return p
}

// isInteractiveShell reports whether the process is a shell with the option -i, or with neither a script nor a command.
func (p process) isInteractiveShell() bool {
	for i := 0; i < len(p.args); i++ {
		switch arg := p.args[i]; {
		case slices.Contains([]string{"-o", "-O", "--rcfile", "--init-file", "--init-command"}, arg):
			i++ // its value
		case !strings.HasPrefix(arg, "-"):
			return false
		case !strings.HasPrefix(arg, "--") && strings.Contains(arg, "i"):
			return slices.Contains(shells, p.program)
		}
	}
	return slices.Contains(shells, p.program)
}

// hasCommand reports whether a shell has the option -c, so that it reads no commands from its terminal.
func (p process) hasCommand() bool {
	return slices.ContainsFunc(p.args, func(arg string) bool {
		return strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "--") && strings.Contains(arg, "c")
	})
}
