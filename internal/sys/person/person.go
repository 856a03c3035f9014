// Package person tells a command that a person has typed from one of a script. A terminal alone proves nothing: ssh -tt,
// Ansible and container runtimes give one to scripts.
//
// # Non-guarantees
//
//   - Commands that an interactive shell reads from a function, a sourced file or a program at its terminal count as typed.
//   - A command counts as a script if its shell is unknown or not visible in /proc.
package person

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

var (
	shells = strings.Fields("sh ash bash rbash dash zsh ksh ksh93 mksh yash csh tcsh fish nu")
	// launchers stay between a shell and the command that they start.
	launchers = strings.Fields("sudo sudo-rs doas su runuser time timeout nsenter unshare")
)

// Typed reports whether this process is the foreground job of an interactive shell.
func Typed() bool {
	for child := readProcess(os.Getpid()); child.parent > 0; {
		parent := readProcess(child.parent)
		if !slices.Contains(launchers, parent.program) {
			return parent.isInteractiveShell() && parent.group != child.group && parent.foreground == child.group
		}
		child = parent
	}
	return false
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
