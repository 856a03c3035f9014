package cli

import (
	"context"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/desired"
	"mars/cluster/model/drill"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

var (
	optDrillCheck = textOption(option{name: "check", value: "NAME", nonEmpty: true, strict: true,
		help: "also run this program of " + conf.DrillDir + " on the snapshot, or the shipped one postgresql"})
	optDrillTimeout = textOption(option{name: "drill-timeout", value: "SPAN", nonEmpty: true, strict: true,
		help: "time after which a drill is killed, and counts as failed; default " + input.FormatSpan(drill.DefaultTimeout)})
)

func setRehearseVerb() verb {
	return setVerb(setting.Rehearse, setRehearse, verb{
		help: "schedule failover tests (DR drills) on a secondary",
		about: "At that interval a secondary, at another site if there is one, takes a writable snapshot. It replays " +
			"the journal of each declared file system, checks that file system, and confirms that it has the units, " +
			"the users and the network of the service. A drill that fails, finds nothing to test or is overdue is a " +
			"warning. The first one begins a minute after each change. Options that are left out are reset.",
		example:  "marsadm set-rehearse r0 7d --check postgresql",
		options:  uses(optDrillCheck, optDrillTimeout),
		complete: offer("1d", "7d", desired.Off),
	})
}

func setRehearse(_ context.Context, j *job, every time.Duration) (err error) {
	schedule := schema.DrillSchedule{Every: int64(every / time.Second), Check: optDrillCheck.of(j)}
	if err := conf.RefuseSwitch(schedule.Check); err != nil {
		return refusal.Usage("--check: %v", err)
	}
	if text := optDrillTimeout.of(j); text != "" {
		if schedule.Timeout, err = setting.ParseDrillSpan(text); err != nil {
			return refusal.Usage("--drill-timeout: %v", err)
		}
	}
	if every == 0 && schedule != (schema.DrillSchedule{}) {
		return refusal.Usage("set-rehearse: off takes no options")
	}
	return ops.SetDrills(j.Session, schedule)
}
