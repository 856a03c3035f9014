package adm

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/volumes/growth"
	"mars/cluster/internal/volumes/volumerules"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

func consistentVerbs() []verb {
	return []verb{{name: "consistent", args: "RES -- COMMAND [ARGS]",
		help: "run a command while the disk here stays at one log position: for snapshots and copies of it",
		res:  oneRes, min: 1, max: -1, single: true, unlimited: true, each: consistent}}
}

func init() {
	details["consistent"] = detail{"On a primary the disk then has everything written so far; " +
		"clients go on, their writes wait in the log. --timeout is for getting there, the command may take longer. " +
		"The exit code is that of the command. It is 1 with an error if the disk had to change meanwhile: " +
		"after 5 seconds in which clients, a handover or the end of marsd waited for it. Then the copy is worthless. " +
		"COMMAND gets MARS_RESOURCE, MARS_DISK and MARS_POSITION in its environment. The disks of all volumes stay at that position: " +
		"MARS_VOLUMES has the names of the further ones, and MARS_DISK_NAME the disk of each, with _ for a - in NAME.",
		"marsadm consistent r0 -- lvcreate -s -n r0-backup -L 10G vg/r0"}
}

// holdRefresh is how often marsadm renews the request while the command runs.
const holdRefresh = symlinktree.HoldLease / 10

// consistent runs the command while marsd keeps the disk at one log position.
func consistent(ctx context.Context, j *job) error {
	if err := checkHere(j); err != nil {
		return err
	}
	name, err := exec.LookPath(j.args[0])
	if err != nil {
		return refusal.New("", "%v", err)
	}
	if j.DryRun {
		j.print("DRY_RUN: would hold the disk and run '%s'\n", strings.Join(j.args, " "))
		return nil
	}
	if err := j.NeedDaemon(ctx); err != nil {
		return err
	}
	h := &diskHold{j: j, token: rand.Text()}
	defer h.release()
	if err := h.acquire(ctx); err != nil {
		return err
	}
	code, err := j.runCommand(ctx, name, append(diskVariables(j), "MARS_POSITION="+h.position)...)
	if lost := h.check(); lost != nil {
		if code != 0 {
			j.Warn("the command has failed, too: exit code %d", code)
		}
		return lost
	}
	if err == nil && code != 0 {
		return commandExit(code)
	}
	return err
}

// diskVariables returns the variables that name the disks of all volumes to the command.
func diskVariables(j *job) []string {
	env := []string{"MARS_DISK=" + schema.Disk.Of(j.Res, j.Host).Get(j.Tree)}
	var names []string
	for _, v := range growth.Layout(j.Tree, j.Res, j.Host).Volumes() {
		if disk := growth.Disk(j.Tree, j.Res, j.Host, v).Path; v.Name != volume.First && disk != "" {
			names, env = append(names, v.Name), append(env, "MARS_DISK_"+volumerules.VariableName(v.Name)+"="+disk)
		}
	}
	return append(env, "MARS_VOLUMES="+strings.Join(names, " "))
}

// diskHold is a request to marsd to keep the disk at one log position.
type diskHold struct {
	j        *job
	token    string
	answer   string // value of the answer link; marsd changes it if it has to write to the disk
	position string
	stop     context.CancelFunc
	stopped  chan struct{}
}

func (h *diskHold) requestLink() schema.Link[string] { return schema.HoldRequest.Of(h.j.Node, h.j.Res) }
func (h *diskHold) answerLink() schema.Link[schema.Hold] {
	return schema.HoldAnswer.Of(h.j.Node, h.j.Res)
}

// acquire waits until marsd keeps the disk at one log position.
func (h *diskHold) acquire(ctx context.Context) error {
	j := h.j
	if other := h.requestLink().Read(j.Tree); other.State == schema.Present && j.Age(other.Stamp) < symlinktree.HoldLease {
		return refusal.InUse.New("wait until it has ended", "another marsadm consistent holds the disk (%s)", other.V)
	}
	if err := j.Tree.Touch(h.requestLink().To(h.token)); err != nil {
		return err
	}
	h.keepAlive()
	ctx, cancel := j.Within(ctx, j.Timeout)
	defer cancel()
	why := ""
	err := j.Await(ctx, j.Where(), "the disk is at one log position",
		[]string{schema.LocalDir.Of(j.Node).Path}, func(t *symlinktree.Snapshot) (bool, string) {
			switch answer := h.answerLink().Read(t); {
			case answer.V.Token != h.token:
				return false, "marsd has not answered yet"
			case answer.V.Verdict == schema.HoldWaits:
				return false, answer.V.Text
			case answer.V.Verdict == schema.HoldStands:
				h.answer, h.position = answer.Text, answer.V.Text
			default:
				why = answer.V.Text
			}
			return true, ""
		})
	if err == nil && why != "" {
		err = refusal.New("", "the disk cannot be held: %s", why)
	}
	return err
}

// keepAlive renews the request until release.
func (h *diskHold) keepAlive() {
	ctx, stop := context.WithCancel(context.Background())
	h.stop, h.stopped = stop, make(chan struct{})
	go func() {
		defer close(h.stopped)
		for control.Pause(ctx, holdRefresh) == nil {
			// If this fails, the next renewal is still in time: marsd accepts several missing ones.
			_ = h.j.Tree.Touch(h.requestLink().To(h.token))
		}
	}()
}

// check returns an error if the disk has changed since acquire.
func (h *diskHold) check() error {
	now, err := h.j.env.FS.Readlink(h.j.Tree.Root() + "/" + h.answerLink().Path)
	if err == nil && now == h.answer {
		return nil
	}
	why := cmp.Or(h.answerLink().Parse(now).V.Text, "marsd no longer holds the disk")
	return refusal.New("throw the copy away and try again",
		"the disk has changed while the command ran, the copy is not consistent: %s", why)
}

// release lets marsd write to the disk again.
func (h *diskHold) release() {
	if h.stop == nil {
		return
	}
	h.stop()
	<-h.stopped
	if err := h.j.Tree.Unlink(h.requestLink().Path); err != nil {
		h.j.Warn("marsd goes on in %v at the latest: %v", symlinktree.HoldLease, err)
	}
}

// commandExit ends marsadm with the exit code of the command that it ran.
type commandExit int

func (c commandExit) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// ExitCode returns the code for admin.Client.Rehearse.
func (c commandExit) ExitCode() int { return int(c) }

// runCommand runs the command with the terminal of marsadm, and adds env to its environment. SIGTERM and SIGINT end the command, not
// marsadm, so that the disk or the snapshot is kept until the command has ended.
func (j *job) runCommand(ctx context.Context, name string, env ...string) (code int, err error) {
	cmd := exec.CommandContext(ctx, name, j.args[1:]...)
	cmd.Args[0] = j.args[0]
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Env = slices.Concat(os.Environ(),
		[]string{"MARS_ROOT=" + j.Tree.Root(), "MARS_NODE=" + j.Node, "MARS_RESOURCE=" + string(j.Res)}, env)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = j.env.Stdin, j.out.w, j.err.w
	err = cmd.Run()
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return 0, err
	}
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal()), nil // as in a shell
	}
	return exit.ExitCode(), nil
}
