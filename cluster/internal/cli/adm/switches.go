package adm

import (
	"context"

	"mars/cluster/admin"
)

// switchNames has the activities that commands pause and resume.
var switchNames = []struct {
	activity admin.Activity
	help     string
}{
	{admin.ActivityFetch, "copying of logs"},
	{admin.ActivityReplay, "application of logs to the disk"},
	{admin.ActivitySync, "the full sync"},
}

func switchVerbs() []verb {
	out := []verb{
		{name: "up", args: "RES", help: "attach the disk and switch everything on", res: oneRes, each: call((*admin.Client).Up)},
		{name: "down", args: "RES", help: "switch everything off and detach the disk", res: oneRes, each: call((*admin.Client).Down)},
		{name: "attach", args: "RES", help: "open the disk", res: oneRes, each: call((*admin.Client).Attach)},
		{name: "detach", args: "RES", help: "stop everything and close the disk", res: oneRes, each: call((*admin.Client).Detach)},
		{name: "connect", args: "RES", help: "= resume-fetch", res: oneRes, each: setSwitch(admin.ActivityFetch, true, false)},
		{name: "disconnect", args: "RES", help: "= pause-fetch", res: oneRes, each: setSwitch(admin.ActivityFetch, false, false)},
		{name: "connect-local", args: "RES", hidden: true, res: oneRes, each: setSwitch(admin.ActivityFetch, true, false)},
		{name: "disconnect-local", args: "RES", hidden: true, res: oneRes, each: setSwitch(admin.ActivityFetch, false, false)},
		{name: "connect-global", args: "RES", hidden: true, res: oneRes, guests: true, each: setSwitch(admin.ActivityFetch, true, true)},
		{name: "disconnect-global", args: "RES", hidden: true, res: oneRes, guests: true,
			each: setSwitch(admin.ActivityFetch, false, true)},
	}
	for _, sw := range switchNames {
		for _, on := range []bool{false, true} {
			verbWord, does := "pause-", "stop "
			if on {
				verbWord, does = "resume-", "allow "
			}
			name := verbWord + string(sw.activity)
			out = append(out,
				verb{name: name, args: "RES", help: does + sw.help + " here", res: oneRes, each: setSwitch(sw.activity, on, false)},
				verb{name: name + "-local", args: "RES", hidden: true, res: oneRes, each: setSwitch(sw.activity, on, false)},
				verb{name: name + "-global", args: "RES", help: does + sw.help + " on all hosts", res: oneRes,
					guests: true, each: setSwitch(sw.activity, on, true)})
		}
	}
	return out
}

// setSwitch returns the function of a command that pauses or resumes an activity.
func setSwitch(what admin.Activity, on, global bool) func(context.Context, *job) error {
	op := (*admin.Client).Pause
	if on {
		op = (*admin.Client).Resume
	}
	return func(ctx context.Context, j *job) error {
		return errorOf(op(j.client(), ctx, string(j.Res), what, admin.SwitchOptions{Options: j.options(), AllMembers: global}))
	}
}
