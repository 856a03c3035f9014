package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"mars/cluster/command/control"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

func consistentVerbs() []verb {
	return []verb{{
		name: "consistent", args: "RES -- COMMAND [ARGS]",
		help: "freeze the local disk at one log position while a command snapshots or copies it",
		about: "On a primary the disk then has everything written so far. Clients keep running, and their writes " +
			"wait in the log. --timeout limits only the wait for the freeze, so COMMAND may take longer. The exit " +
			"code is that of COMMAND. If clients, a handover or a shutdown of marsd have waited 5 seconds for the " +
			"disk, marsd releases it. The copy is then unusable, and marsadm exits with 1 and an error. COMMAND gets " +
			"MARS_RESOURCE, MARS_DISK and MARS_POSITION in its environment. The disks of all volumes are frozen at " +
			"the same position. MARS_VOLUMES lists the additional volumes, and MARS_DISK_NAME is the disk of each, " +
			"with _ for each - in NAME.",
		example: "marsadm consistent r0 -- lvcreate -s -n r0-backup -L 10G vg/r0",
		bare:    childKeepsOutput,
		whySingle: "separate resources have no common write order; " +
			"marsadm add-volume makes them volumes of one resource, whose disks are held together",
		res: oneRes, min: 1, max: -1, single: true, unlimited: true, each: consistent,
	}}
}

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
		j.Plan("would hold the disk and run '%s'", strings.Join(j.args, " "))
		return nil
	}
	if err := j.NeedDaemon(ctx); err != nil {
		return err
	}
	link, token := schema.HoldRequest.Of(j.Node, j.Res), rand.Text()
	if other := link.Read(j.Tree); other.State == schema.Present && j.Age(other.Stamp) < symlinktree.HoldLease {
		return refusal.InUse.New("wait until it has ended", "another marsadm consistent holds the disk (%s)", other.V)
	}
	request, err := j.Lease(link.To(token))
	if err != nil {
		return err
	}
	defer request.Withdraw()
	answer, err := awaitFreeze(ctx, j, request, token)
	if err != nil {
		return err
	}
	code, err := j.runCommand(ctx, name, append(diskVariables(j), "MARS_POSITION="+answer.V.Text)...)
	if lost := checkFreeze(j, answer.Text); lost != nil {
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
	for _, v := range diskstate.Layout(j.Tree, j.Res, j.Host).Volumes() {
		if disk := diskstate.VolumeDisk(j.Tree, j.Res, j.Host, v).Path; v.Name != volume.First && disk != "" {
			names, env = append(names, v.Name), append(env, "MARS_DISK_"+volume.VariableName(v.Name)+"="+disk)
		}
	}
	return append(env, "MARS_VOLUMES="+strings.Join(names, " "))
}

// awaitFreeze waits until marsd keeps the disk at one log position, and returns its answer.
func awaitFreeze(ctx context.Context, j *job, request *control.Request, token string) (answer schema.Value[schema.Hold], err error) {
	ctx, cancel := j.Within(ctx, j.Timeout)
	defer cancel()
	err = request.Await(ctx, j.Where(), "the disk is at one log position", func(t *symlinktree.Snapshot) (bool, string) {
		answer = schema.HoldAnswer.Of(j.Node, j.Res).Read(t)
		if answer.V.Token != token {
			return false, ""
		}
		return answer.V.Verdict != schema.HoldWaits, answer.V.Text
	})
	if err == nil && answer.V.Verdict != schema.HoldStands {
		err = refusal.New("", "the disk cannot be held: %s", answer.V.Text)
	}
	return answer, err
}

// checkFreeze returns an error if marsd has changed its answer, which it does before it writes to the disk.
func checkFreeze(j *job, answer string) error {
	link := schema.HoldAnswer.Of(j.Node, j.Res)
	now, err := j.env.FS.Readlink(j.Tree.Root() + "/" + link.Path)
	if err == nil && now == answer {
		return nil
	}
	why := cmp.Or(link.Parse(now).V.Text, "marsd no longer holds the disk")
	return refusal.New("throw the copy away and try again",
		"the disk has changed while the command ran, the copy is not consistent: %s", why)
}

// commandExit ends marsadm with the exit code of the command that it ran.
type commandExit int

func (c commandExit) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// ExitCode returns the code for ops.Rehearse.
func (c commandExit) ExitCode() int { return int(c) }

// runCommand runs the command with the terminal of marsadm, and adds env to its environment. SIGTERM and SIGINT end the command, not
// marsadm, so that the disk or the snapshot is kept until the command has ended.
func (j *job) runCommand(ctx context.Context, name string, env ...string) (code int, err error) {
	cmd := exec.CommandContext(ctx, name, j.args[1:]...)
	cmd.Args[0] = j.args[0]
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Env = append(os.Environ(), env...)
	if j.Tree != nil {
		cmd.Env = append(cmd.Env, "MARS_ROOT="+j.Tree.Root(), "MARS_NODE="+j.Node, "MARS_RESOURCE="+string(j.Res))
	}
	cmd.Stdin = j.env.Stdin
	cmd.Stdout = j.childOutput()
	cmd.Stderr = j.err.w
	defer j.record(func(d *resultDocument) {
		if err == nil {
			d.CommandExit = &code
		}
	})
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
