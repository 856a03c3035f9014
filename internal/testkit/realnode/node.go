// Package realnode builds marsd and marsadm, and runs them as processes for tests and measurements. No process that it
// starts in the background outlasts the calling program.
package realnode

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Node is one machine: its directories, and the settings of its programs. A change applies to the next command.
type Node struct {
	Name   string
	Addr   string // the address on which marsd listens, with or without a port
	Dir    string // holds all files of the node
	Secret string // file with the secret of the cluster

	Bin       string   // directory of marsd and marsadm
	Env       []string // additional environment of both
	Args      []string // additional arguments of marsd
	Enter     []string // prefix of the command line of marsd, for example to enter a namespace
	KernelNBD bool     // marsd may create block devices
}

// New creates the directories of a node below dir.
func New(bin, dir, name, addr string) (Node, error) {
	n := Node{Name: name, Addr: addr, Dir: dir, Secret: filepath.Join(dir, "secret"), Bin: bin}
	return n, errors.Join(os.MkdirAll(n.Root(), 0o700), os.MkdirAll(n.NBDDir(), 0o700))
}

// Path returns the path of a file of this node.
func (n *Node) Path(name string) string { return filepath.Join(n.Dir, name) }

// Root returns the path of the node's /mars.
func (n *Node) Root() string { return n.Path("mars") }

// NBDDir returns the directory of the sockets.
func (n *Node) NBDDir() string { return n.Path("run") }

// LogFile returns the file for the output of marsd.
func (n *Node) LogFile() Log { return Log(n.Path("marsd.log")) }

// Socket returns the path of the unix socket that serves a device.
func (n *Node) Socket(device string) string { return filepath.Join(n.NBDDir(), device+".sock") }

// URI returns the address of a device for libnbd and qemu.
func (n *Node) URI(device string) string {
	return "nbd+unix:///" + device + "?socket=" + n.Socket(device)
}

// Link returns the value of a link, or "" if it is missing or deleted.
func (n *Node) Link(path string) string {
	v, err := os.Readlink(filepath.Join(n.Root(), path))
	if err != nil || v == ".deleted" {
		return ""
	}
	return v
}

// Environ returns the whole environment of the node's programs.
func (n *Node) Environ() []string {
	env := slices.DeleteFunc(os.Environ(), func(e string) bool {
		return strings.HasPrefix(e, "MARS_") || strings.HasPrefix(e, "NOTIFY_SOCKET=") || strings.HasPrefix(e, "GOGC=")
	})
	env = append(env, "MARS_ROOT="+n.Root(), "MARS_NODE="+n.Name, "MARS_SECRET="+n.Secret, "GORACE=atexit_sleep_ms=0")
	return append(env, n.Env...)
}

// Marsd prepares a marsd of this node with further arguments.
func (n *Node) Marsd(args ...string) *exec.Cmd {
	line := []string{filepath.Join(n.Bin, "marsd"), "--bind", n.Addr, "--nbd-dir", n.NBDDir()}
	if !n.KernelNBD {
		line = append(line, "--kernel-nbd", "off")
	}
	line = slices.Concat(n.Enter, line, n.Args, args)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = n.Environ()
	return cmd
}

// Marsadm prepares a marsadm of this node. The end of ctx kills it.
func (n *Node) Marsadm(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(n.Bin, "marsadm"), args...)
	cmd.Env = n.Environ()
	return cmd
}
