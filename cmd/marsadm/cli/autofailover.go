package cli

import (
	"cmp"
	"context"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/setting"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

var (
	optAfter = spanOption(0, time.Second, option{name: "after", value: "SECONDS", strict: true, complete: offer("5s", "30s"),
		help: "how long the primary must be unreachable before a failover (5)"})
	optDropAfter = spanOption(0, time.Second, option{name: "drop-after", value: "SECONDS", strict: true, complete: offer("2s", "15s"),
		help: "drop a standby that is unreachable or stalled for this long (0: two fifths of --after)"})
	optStandbys = textOption(option{name: "to", value: "HOST,...", nonEmpty: true, strict: true, complete: hostNames,
		help: "the members that may be promoted (all)"})
	optMinCopies = newOption(0, input.Count, option{name: "min-copies", value: "N", strict: true, complete: offer("1", "2"),
		help: "with automatic failover, mode sync M waits for N copies, including that of the primary (M+1)"})
)

func autoFailoverVerbs() []verb {
	return []verb{setVerb(setting.AutoFailover, setAutoFailover, verb{
		suggestFor: "auto-failover auto-promote",
		help:       "set up automatic failover to a standby, for high availability",
		about: "Run set-voters first. Synchronous mode loses no flushed write. If it has no spare copy, you have to " +
			"state --min-copies. A primary that reaches neither its standbys nor the voters fences itself: it stops " +
			"answering requests. The value pause keeps this fencing, but starts no failover. Options that you leave " +
			"out keep their values. view-standbys lists the members that can be promoted now.",
		example:  "marsadm set-auto-failover r0 on --max-loss=5s",
		complete: offer("on", "pause", "off"),
		options: uses(optMaxLoss.withHelp("RPO limit: how many seconds of writes a failover may lose; required in "+
			"the modes async and near"),
			optAfter, optDropAfter, optStandbys, optMinCopies),
	}), getVerb(setting.AutoFailover.Row, verb{
		help:        "print the setting for automatic failover, with its options",
		example:     "marsadm get-auto-failover r0",
		anyResource: true,
		each: func(_ context.Context, j *job) error {
			v, _ := inForce(j.Status(), schema.AutoFailover.Of(j.Res).Path)
			j.print("%s\n", cmp.Or(v.Words, setting.AutoFailover.Row.Default))
			return nil
		},
	})}
}

func setAutoFailover(ctx context.Context, j *job, sw schema.FailoverSwitch) error {
	wanted := rules.FailoverChange{Switch: sw, MaxLoss: optMaxLoss.ifGiven(j), After: optAfter.ifGiven(j),
		DropAfter: optDropAfter.ifGiven(j), MinCopies: optMinCopies.ifGiven(j)}
	if optStandbys.of(j) == "all" {
		wanted.To = []string{}
	} else if optStandbys.given(j) {
		wanted.To = input.List(optStandbys.of(j))
	}
	return ops.SetAutoFailover(ctx, j.Session, wanted)
}
