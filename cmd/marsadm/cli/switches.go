package cli

import (
	"context"

	"mars/cluster/command/ops"
	"mars/internal/format/schema"
)

// switchNames has the activities that commands pause and resume.
var switchNames = []struct {
	activity string
	link     schema.Flag
	help     string
}{
	{"fetch", schema.Connect, "fetching logs"},
	{"replay", schema.AllowReplay, "replaying logs to the disk"},
	{"sync", schema.AllowSync, "the initial sync or resync"},
}

const aboutSwitches = "The switch persists across restarts. The command with -global sets it on all hosts; the plain " +
	"command and the one with -local set it only here. pause-replay returns when the local disk is at one log " +
	"position, or at once with --no-wait."

const aboutResumeSync = " A resync that has paused for lack of space also continues. That can drop the " +
	"snapshots and the pre-resync snapshot of its member."

func switchVerbs() []verb {
	out := []verb{{
		name: "up", args: "RES", suggestFor: "start",
		help: "attach the disk and switch everything on",
		about: "The usual way to start a resource: attach, connect, resume-sync, resume-replay. " +
			"Parts that cannot start do not keep the others from starting.",
		example: "marsadm up all",
		res:     oneRes, each: call(ops.Up),
	}, {
		name: "down", args: "RES", suggestFor: "stop",
		help:    "switch everything off and detach the disk",
		about:   "The usual way to stop a resource. Refused while the device is in use; services that marsadm moves are stopped first.",
		example: "marsadm down r0",
		res:     oneRes, each: call(ops.Down),
	}, {
		name: "attach", args: "RES",
		help:    "open the disk",
		about:   "Waits until marsd has opened the disk.",
		example: "marsadm attach r0",
		res:     oneRes, each: call(ops.Attach),
	}, {
		name: "detach", args: "RES",
		help:    "stop everything and close the disk",
		about:   "Like down, but the other switches stay as they are. Waits until the disk is closed and can be opened by others.",
		example: "marsadm detach r0",
		res:     oneRes, each: call(ops.Detach),
	}, {
		name: "connect", args: "RES", aliases: []string{"connect-local"},
		help:    "= resume-fetch",
		example: "marsadm connect r0",
		res:     oneRes, each: setSwitch(schema.Connect, true, false),
	}, {
		name: "disconnect", args: "RES", aliases: []string{"disconnect-local"},
		help:    "= pause-fetch",
		about:   "The nodes still exchange changes of the tree.",
		example: "marsadm disconnect r0",
		res:     oneRes, each: setSwitch(schema.Connect, false, false),
	}, {
		name: "connect-global", args: "RES",
		help:    "= connect, on all hosts",
		example: "marsadm connect-global r0",
		hidden:  true, res: oneRes, guests: true, each: setSwitch(schema.Connect, true, true),
	}, {
		name: "disconnect-global", args: "RES",
		help:    "= disconnect, on all hosts",
		about:   "The nodes still exchange changes of the tree.",
		example: "marsadm disconnect-global r0",
		hidden:  true, res: oneRes, guests: true, each: setSwitch(schema.Connect, false, true),
	}}
	for _, sw := range switchNames {
		for _, on := range []bool{false, true} {
			verbWord, does := "pause-", "stop "
			if on {
				verbWord, does = "resume-", "allow "
			}
			name := verbWord + sw.activity
			about := aboutSwitches
			if on && sw.activity == "sync" {
				about += aboutResumeSync
			}
			out = append(out, verb{
				name: name, args: "RES", aliases: []string{name + "-local"},
				help: does + sw.help + " here", about: about, example: "marsadm " + name + " r0",
				res: oneRes, each: setSwitch(sw.link, on, false),
			}, verb{
				name: name + "-global", args: "RES",
				help: does + sw.help + " on all hosts", about: about, example: "marsadm " + name + "-global r0",
				res: oneRes, guests: true, each: setSwitch(sw.link, on, true),
			})
		}
	}
	return out
}

// setSwitch returns the function of a command that pauses or resumes an activity.
func setSwitch(link schema.Flag, on, global bool) func(context.Context, *job) error {
	return func(ctx context.Context, j *job) error { return ops.SetSwitch(ctx, j.Session, link, on, global) }
}
