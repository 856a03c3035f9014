package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

var (
	optWritable = switchOption(option{name: "writable", help: "make the snapshot writable; its writes never reach the resource"})
	optAt       = textOption(option{name: "at", value: "TIME", nonEmpty: true, strict: true, complete: pointsInTime,
		help: "a point in time: 10:42, 15m, a named restore point, a log position"})
)

func snapshotVerbs() []verb {
	return []verb{{
		name: "snapshot", args: "RES NAME | RES -- COMMAND [ARGS]", suggestFor: "snapshot-create snapshot-take checkpoint",
		help: "take a snapshot as a separate device, while replication continues",
		about: "Works on the primary and on each consistent secondary. The snapshot is /dev/mars/RES@NAME and an NBD " +
			"socket, read-only unless --writable. Without an NBD driver the block device needs attach-fuse. It stays " +
			"until snapshot-delete, but is dropped if space runs short, and in emergency mode. --at opens a point in " +
			"the recovery window of this host (set-retention): 10:42, 'yesterday 18:00', '2026-12-24 10:42:07', 15m, " +
			"a named restore point, a snapshot, or a log position. With COMMAND the snapshot is temporary. COMMAND " +
			"gets MARS_DEVICE, MARS_URI, MARS_SOCKET, MARS_SNAPSHOT, MARS_RESOURCE and MARS_POSITION in its " +
			"environment, and --timeout does not limit it. An additional volume such as wal is " +
			"/dev/mars/RES.wal@NAME; COMMAND gets MARS_DEVICE_wal, MARS_URI_wal and MARS_SOCKET_wal, and the names " +
			"of these volumes in MARS_VOLUMES. The exit code is that of COMMAND, or 1 with an error if the snapshot " +
			"was dropped meanwhile.",
		example: "marsadm snapshot r0 before-upgrade",
		bare:    childKeepsOutput, undo: "snapshot-delete",
		options: uses(optWritable, optAt),
		res:     oneRes, min: 1, max: -1, single: true, unlimited: true, json: true, each: snapshotVerb,
	}, {
		name: "snapshot-list", args: "[RES]",
		help: "list the snapshots of all members, with their space and their devices",
		about: "--host=NAME lists only the snapshots of that member. A snapshot that marsd has dropped stays in the " +
			"list, with the reason, until you delete it. --json is for programs.",
		example: "marsadm snapshot-list r0",
		res:     optRes, readOnly: true, anyResource: true, json: true, run: snapshotList,
	}, {
		name: "snapshot-delete", args: "RES NAME...", suggestFor: "delete lvremove",
		help: "delete snapshots of this host",
		about: "Refused while the snapshot is mounted or has clients; with --force they get I/O errors. A name that " +
			"does not exist is not an error.",
		example:  "marsadm snapshot-delete r0 before-upgrade",
		complete: snapshotNames,
		res:      oneRes, min: 1, max: -1, each: snapshotDelete,
	}, {
		name: "rehearse", args: "RES [-- COMMAND [ARGS]]",
		help: "run a failover test (DR drill): run a command on a writable snapshot, and record its result",
		about: "Works like snapshot --writable with a command. COMMAND should start your application on MARS_DEVICE, " +
			"check it, stop it, and exit with 0 on success. Its writes never reach the resource. status, the metrics " +
			"and the status page show the last result. A failure is a warning until a failover test passes on that " +
			"host. Nothing is recorded if marsadm is interrupted or the snapshot is dropped. Without COMMAND, marsd " +
			"runs the drill of set-rehearse on this secondary now.",
		example: "marsadm rehearse r0 -- /usr/local/sbin/check-database",
		bare:    childKeepsOutput,
		res:     oneRes, max: -1, single: true, unlimited: true, each: rehearse,
	}, setRehearseVerb()}
}

func snapshotVerb(ctx context.Context, j *job) error {
	o := ops.SnapshotOptions{Writable: optWritable.of(j), At: optAt.of(j)}
	switch {
	case j.opt.afterDashes == len(j.args):
		return j.onSnapshot(ctx, o.At != "", func(use func(status.SnapshotReport) error) error { return j.useSnapshot(ctx, o, use) })
	case len(j.args) > 1:
		return refusal.Usage("snapshot takes either one name, or -- and a command; a time that contains a space needs quotes")
	}
	ctx, cancel := j.deadline(ctx)
	defer cancel()
	snap, err := ops.TakeSnapshot(ctx, j.Session, j.args[0], o)
	if err == nil {
		err = ops.ReportSnapshotDoubt(j.Session, snap)
	}
	if !refusal.IsFinished(err) || j.DryRun {
		return err
	}
	for _, v := range append([]status.SnapshotVolumeReport{{Device: snap.Device, URI: snap.URI}}, snap.Volumes...) {
		if v.Device != "" {
			j.print("device: %s\n", printable(v.Device))
		}
		if v.URI != "" {
			j.print("NBD:    %s\n", printable(v.URI))
		}
	}
	if snap.Device == "" && snap.Problem == "" {
		j.print("marsd has no NBD driver on %s; for a block device: marsadm attach-fuse %s\n", j.Host, j.Res)
	}
	for _, s := range j.Status().Snapshots(j.Host) {
		if s.Name == snap.Name && j.result != nil {
			j.result.Snapshot = &s
		}
	}
	return err
}

func rehearse(ctx context.Context, j *job) error {
	if len(j.args) == 0 {
		return ops.DrillNow(ctx, j.Session)
	}
	if _, err := exec.LookPath(j.args[0]); err != nil {
		return ops.FailDrill(j.Session, refusal.New("", "%v", err))
	}
	err := j.onSnapshot(ctx, false, func(test func(status.SnapshotReport) error) error { return ops.Rehearse(ctx, j.Session, test) })
	if j.DryRun && err == nil {
		j.Plan("would record its result as the last failover test of %s on %s", j.Res, j.Host)
	}
	return err
}

// snapshotEnv returns the variables that tell a command its snapshot.
func snapshotEnv(s status.SnapshotReport) []string {
	env := []string{"MARS_SNAPSHOT=" + s.Name, "MARS_POSITION=" + s.Position, "MARS_DEVICE=" + s.Device,
		"MARS_SOCKET=" + s.Socket, "MARS_URI=" + s.URI}
	var names []string
	for _, v := range s.Volumes {
		suffix := "_" + volume.VariableName(v.Name) + "="
		names, env = append(names, v.Name), append(env, "MARS_DEVICE"+suffix+v.Device, "MARS_SOCKET"+suffix+v.Socket,
			"MARS_URI"+suffix+v.URI)
	}
	return append(env, "MARS_VOLUMES="+strings.Join(names, " "))
}

// onSnapshot runs the command of the job on the temporary snapshot that an operation provides.
func (j *job) onSnapshot(ctx context.Context, ofRecoveryWindow bool, operation func(use func(status.SnapshotReport) error) error) error {
	name, err := exec.LookPath(j.args[0])
	if err != nil {
		return refusal.New("", "%v", err)
	}
	code := 0
	err = operation(func(s status.SnapshotReport) (err error) {
		if ofRecoveryWindow { // the standard output belongs to the command
			var newest time.Time
			if s.Time > 0 {
				newest = s.Exact
			}
			j.err.write(fmt.Sprintf("the snapshot is at %s, with the writes up to %s\n", s.Position, timeline.ExactText(j.local(newest))))
		}
		code, err = j.runCommand(ctx, name, snapshotEnv(s)...)
		if code == 0 {
			return err
		}
		if s.Device == "" {
			j.Warn("MARS_DEVICE was empty, because the snapshot had no block device: %s", cmp.Or(s.Problem, "marsd cannot make any"))
		}
		return commandExit(code)
	})
	if exit := commandExit(0); code != 0 && !errors.As(err, &exit) {
		j.Warn("the command has failed, too: exit code %d", code)
	}
	if j.DryRun && err == nil {
		j.Plan("would run '%s' on that snapshot", strings.Join(j.args, " "))
	}
	return err
}

func snapshotDelete(ctx context.Context, j *job) error {
	errs := lists.Map(j.args, func(name string) error {
		return j.Named(ops.DeleteSnapshot(ctx, j.Session, name))
	})
	return refusal.Join(errs)
}

// snapshotDocument is `snapshot-list --json`.
type snapshotDocument struct {
	jsonHead
	Snapshots []status.SnapshotReport `json:"snapshots"`
}

func snapshotList(ctx context.Context, s *session, args []string) error {
	resources, err := listedResources(ctx, s, args)
	if err != nil {
		return err
	}
	list := []status.SnapshotReport{}
	for _, res := range resources {
		hosts := status.Members(s.Tree, res)
		if s.HostNamed {
			hosts = []string{s.Host}
		}
		list = append(list, s.For(res).Status().Snapshots(hosts...)...)
	}
	if s.opt.json {
		return s.printJSON(s.out.write, snapshotDocument{s.jsonHead(), list})
	}
	p := s.newPage(true)
	p.snapshotTable(list)
	s.out.writeColoured(p.b.String())
	return nil
}

// snapshotTable writes a line for each volume of each snapshot, and then their users and problems.
func (p *page) snapshotTable(list []status.SnapshotReport) {
	if len(list) == 0 {
		p.b.WriteString("no snapshots: marsadm snapshot RES NAME\n")
		return
	}
	t := table{page: p, head: []string{"RESOURCE", "NAME", "HOST", ">AGE", ">USED", "MODE", "STATE", "DEVICE"}}
	notes := ""
	for _, s := range list {
		mode := "ro"
		state := cell{s.State, yellow}
		note := s.Problem
		if s.Writable {
			mode = "rw"
		}
		switch {
		case s.EndCause != "":
			state.colour, note = red, "has ended: "+s.Problem
		case s.Users != "":
			state, note = cell{"in use", green}, "is in use: "+s.Users
		case s.Problem != "":
			note = "is not exported: " + s.Problem
		case s.State == "ready":
			state.colour = green
		}
		t.add(cell{s.Resource, ""}, cell{s.Name, ""}, cell{s.Host, ""}, cell{span(s.Age), ""},
			cell{size(s.UsedBytes), ""}, cell{mode, ""}, state, cell{cmp.Or(s.Device, s.Socket, "-"), ""})
		for _, v := range s.Volumes {
			device := volume.DeviceName(symlinktree.Resource(s.Resource), v.Name)
			t.add(cell{device, ""}, cell{s.Name, ""}, cell{s.Host, ""}, cell{}, cell{}, cell{}, cell{},
				cell{cmp.Or(v.Device, v.Socket, "-"), ""})
		}
		if note != "" {
			notes += wording.Wrap("", printable(fmt.Sprintf("%s@%s on %s %s", s.Resource, s.Name, s.Host, note)), "  ", p.columns())
		}
	}
	t.write()
	if notes != "" {
		p.b.WriteString("\n" + notes)
	}
}

// snapshotLines writes the last failover tests and the snapshots of resources for status.
func (p *page) snapshotLines(list []status.ResourceSummary) {
	var lines []string
	for _, r := range list {
		for _, line := range r.SnapshotLines() {
			lines = append(lines, printable(r.Resource+": "+line))
		}
	}
	if len(lines) > 0 {
		p.b.WriteString("\n" + strings.Join(lines, "\n") + "\n")
	}
}

// snapshots returns the names of this host's snapshots of a resource, without those in typed.
func (c *completer) snapshots(res string, typed []string) (names []string) {
	if s, ok := c.tree(); ok {
		for _, snap := range s.For(res).Status().Snapshots(s.Host) {
			if !slices.Contains(typed, snap.Name) {
				names = append(names, snap.Name)
			}
		}
	}
	return names
}

// useSnapshot calls use with a temporary snapshot. The timeout limits the wait for the snapshot, but not its use.
func (j *job) useSnapshot(ctx context.Context, o ops.SnapshotOptions, use func(status.SnapshotReport) error) error {
	ctx, cancel := j.deadline(ctx)
	defer cancel()
	return j.Named(ops.UseSnapshot(ctx, j.Session, o, use))
}
