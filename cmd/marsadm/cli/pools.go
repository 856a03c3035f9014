package cli

import (
	"context"
	"fmt"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

var (
	optSize = textOption(option{name: "size", value: "SIZE", strict: true, complete: offer("1G", "20G"),
		help: "create disks of this size in pools"})
	optCopies = newOption(0, input.Count, option{name: "copies", value: "N", strict: true, complete: offer("2", "3"),
		help: "number of replicas (as many as --on names, else 2)"})
	optPool = textOption(option{name: "pool", value: "POOL", nonEmpty: true, strict: true, help: "use pools of this name"})
	optOn   = textOption(option{name: "on", value: "HOST,HOST...", repeated: addsUp, strict: true, complete: hostNames,
		help: "these nodes get a replica; the first one becomes primary"})
	optSpread = textOption(option{name: "spread", value: "LABEL", nonEmpty: true, strict: true, complete: offer("site"),
		help: "place the replicas in pools that differ in this label"})
	optReplaceAfter = textOption(option{name: "replace-after", value: "SPAN", complete: offer("0", "30m"),
		help: "replace a copy that is unavailable for this long (never)"})
	optLift = switchOption(option{name: "lift", strict: true, help: "move nothing, and let the node get new replicas again"})

	// placeOptions choose the pools of a new resource.
	placeOptions = uses(optCopies, optPool, optOn, optSpread)
)

func poolVerbs() []verb {
	return []verb{{
		name: "move", args: "RES FROM [TO]", suggestFor: "migrate mv pvmove replace",
		help: "move a replica from one node to a pool of another",
		about: "Runs on any node. TO, by default the node with the most space, creates disks in a pool and syncs " +
			"them. After a scrub, FROM leaves the resource and deletes its pool disks; other disks stay. The " +
			"settings of the replica move along, and the command names those that do not. Snapshots, the recovery " +
			"window and its protection also move; if they cannot, you need --force to accept their loss. If FROM is " +
			"the primary, it hands over to TO, for which the device must be closed. With --live its users keep " +
			"running, and their requests cross the network. An unreachable FROM needs --force, and keeps its disks. " +
			"After an interruption, repeat the command, or cancel it with the opposite move. Only an explicit " +
			"--timeout limits the time.",
		example:  "marsadm move r0 hostb hostc",
		options:  uses(optPool, optLive, optMaxPause),
		complete: hostNames,
		res:      oneRes, min: 1, max: 2, anyResource: true, unlimited: true, each: move,
	}, {
		name: "evacuate", args: "HOST",
		help: "move all replicas of a node to pools of other nodes",
		about: "Runs marsadm move for each resource with a replica on HOST, passes --live on, and continues after a " +
			"failure. From then on, even if a move has failed, HOST gets a new replica only from a command that " +
			"names it. --lift removes this restriction. In a script, commands other than evacuate also use HOST if " +
			"no other node fits.",
		example:  "marsadm evacuate hostb",
		options:  uses(optPool, optLift, optLive, optMaxPause),
		complete: hostNames,
		min:      1, max: 1, unlimited: true, run: evacuate,
	}, setVerb(setting.Copies, setCopies, verb{
		help: "set the desired number of copies, and add the missing replicas in pools",
		about: "Runs on any node, and returns when the missing replicas are requested. A copy on an unreachable node " +
			"or a lost disk counts as missing. A lower number removes no replica. With --replace-after, the primary " +
			"automatically adds a replica when a copy has been unavailable for that long. It then keeps no logs for " +
			"the old copy, and marsd resyncs copies that can no longer follow the log. Options that you leave out " +
			"keep their values, and the value off removes one. --force stores a setting that the pools cannot " +
			"satisfy now.",
		example: "marsadm set-copies r0 3 --spread site --replace-after 30m",
		options: uses(optPool, optSpread, optReplaceAfter),
	}), setVerb(setting.AutoResync, setAutoResync, verb{
		help: "set whether a member that can no longer follow the log resyncs automatically",
		about: "The default is on. It applies to a member whose logs were deleted for lack of space, and to each secondary " +
			"after emergency mode. marsd runs invalidate there, which copies the changed blocks, unless the member is held " +
			"back or data could be lost. With off, the member gets no new data until you run invalidate. A resource with " +
			"set-copies --replace-after resyncs automatically even then.",
		example: "marsadm set-auto-resync r0 off",
	}), setVerb(setting.Activation, setActivation, verb{
		help: "set whether the host activates volume groups and RAID arrays on the devices",
		about: "The default is off for a resource from create-resource --size, whose content may belong to a virtual " +
			"machine, and on for others. The packaged udev rules apply the setting when a device appears.",
		example: "marsadm set-activation r0 on",
	}), {
		name: "reset-pool", args: "POOL",
		help: "accept new storage as the replacement for a broken pool of this node",
		about: "marsd does not use a pool whose directory or volume group is not the one that it knows. Do not reset " +
			"a pool that is merely unmounted, because its disks would count as lost.",
		example: "marsadm reset-pool fast",
		min:     1, max: 1, run: resetPool,
	}}
}

func move(ctx context.Context, j *job) error {
	o := rules.Move{From: j.args[0], Pool: optPool.of(j), Live: optLive.of(j), MaxPause: optMaxPause.of(j), OrEvacuated: j.Script}
	if len(j.args) > 1 {
		o.To = j.args[1]
	}
	j.liftTimeout()
	ctx, cancel := j.deadline(ctx)
	defer cancel()
	return ops.MoveReplica(ctx, j.Session, o)
}

func evacuate(ctx context.Context, s *session, args []string) error {
	s.liftTimeout()
	ctx, cancel := s.deadline(ctx)
	defer cancel()
	if optLift.of(s) {
		return ops.SetEvacuated(s.Session, args[0], false)
	}
	return ops.Evacuate(ctx, s.Session, rules.Move{From: args[0], Pool: optPool.of(s), Live: optLive.of(s), MaxPause: optMaxPause.of(s)})
}

// timeout returns the value of --replace-after.
func (j *job) timeout() (time.Duration, error) {
	if optReplaceAfter.of(j) == "" || input.Key(optReplaceAfter.of(j)) == "off" {
		return 0, nil
	}
	span, err := input.Span(optReplaceAfter.of(j))
	if err != nil {
		return 0, refusal.Usage("--replace-after: %v", err)
	}
	return span, nil
}

func setCopies(ctx context.Context, j *job, copies int) error {
	o := ops.CopiesChange{Copies: copies}
	timeout, err := j.timeout()
	if err != nil {
		return err
	}
	o.Pool, o.Spread = newSetting(optPool.of(j)), newSetting(optSpread.of(j))
	if optReplaceAfter.given(j) {
		o.ReplaceAfter = &timeout
	}
	return ops.SetCopies(ctx, j.Session, o.Edit)
}

// newSetting returns the value that an option of set-copies stores; nil if the option is not given.
func newSetting(text string) *string {
	switch text {
	case "":
		return nil
	case "off":
		return new(string)
	}
	return &text
}

func setAutoResync(_ context.Context, j *job, on bool) error {
	return ops.SetAutoResync(j.Session, on)
}

func setActivation(_ context.Context, j *job, on bool) error {
	return j.Apply([]change.Op{change.Set(schema.Activation.Of(j.Res).To(on))})
}

func resetPool(ctx context.Context, s *session, args []string) error {
	return ops.ResetPool(ctx, s.Session, args[0])
}

// pools writes the table of pools, if a node has one.
func (p *page) pools(list []status.PoolReport) {
	if len(list) == 0 {
		return
	}
	t := table{page: p, head: []string{"POOL", "NODE", "KIND", ">DISKS", "SPACE FOR DISKS", "LABELS"},
		optional: []int{2, 3}}
	for _, x := range list {
		space := cell{size(x.FreeBytes) + " of " + size(x.LimitBytes) + " free", ""}
		if x.Problem != "" {
			space = cell{"broken", red}
		}
		t.add(cell{x.Name, ""}, cell{x.Host, ""}, cell{x.Kind, ""}, cell{fmt.Sprint(x.Disks), ""}, space,
			cell{conf.PoolLabelText(x.Labels), ""})
	}
	t.write()
	p.b.WriteString("\n")
}
