package ops

import (
	"context"
	"maps"
	"slices"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// A name that this node does not know can still have data: on an unreachable node, or in the backup target of its
// archive. This file has the guards by which apply needs consent to make an empty resource of such a name.

const createQuestion = "Create them empty?"

// guardCreations sets Archived in the goals of new resources, and Err in those that must not be created.
func (w worker) guardCreations(ctx context.Context, goals []rules.Goal) {
	var creations []*rules.Goal
	for i := range goals {
		g := &goals[i]
		switch {
		case g.Request == nil || g.Err != nil:
		case !schema.Placed.Of(g.Name).Exists(w.Tree):
			creations = append(creations, g)
		case schema.OriginOf(w.Tree, g.Name) != nil: // an interrupted command has asked already
			g.Archived = w.holdFor(targetOf(g))
		}
	}
	w.guardAgainstTwins(creations)
	byTarget := map[string][]*rules.Goal{}
	for _, g := range creations {
		if target := targetOf(g); target != "" && g.Err == nil {
			byTarget[target] = append(byTarget[target], g)
		}
	}
	for _, target := range slices.Sorted(maps.Keys(byTarget)) {
		w.guardArchived(ctx, target, byTarget[target])
	}
}

func targetOf(g *rules.Goal) string { return desired.Initial().With(g.Settings).Archive.Target }

// holdFor returns the hold of a service whose data can be in a backup target; none without a target.
func (w worker) holdFor(target string) schema.ServiceHold {
	if target == "" {
		return schema.ServiceHold{}
	}
	return schema.ServiceHold{Reason: schema.HoldArchive, Target: target, Encrypted: targetHasKey(w.Session, target)}
}

func namesOf(goals []*rules.Goal) []string {
	return lists.Map(goals, func(g *rules.Goal) string { return string(g.Name) })
}

// couldRunService leaves out mere mounts and file systems if this node allows no service.
func (w worker) couldRunService(g *rules.Goal) bool {
	want := desired.Initial().With(g.Settings)
	if schema.Allowance.Of(w.Node).Exists(w.Tree) {
		return len(want.ServiceKeys()) > 0
	}
	return want.Service.Units != "" || want.Service.Address != ""
}

func (w worker) guardAgainstTwins(goals []*rules.Goal) {
	if len(goals) == 0 || len(w.silent) == 0 {
		return
	}
	gap := w.Unreachable()
	if !gap.CutOff {
		return
	}
	hazard := control.Hazard{Question: createQuestion, Remedy: "repeat the command with contact"}
	if !gap.SeenStopping { // such a host can start again without contact, but then this guard stops its own apply
		hazard.Effects = control.Effect("%s has no contact with %s, where these resources can exist already: %s. "+
			"If one does, it keeps the primary role, and writes to the new one cause a split brain",
			w.Node, rules.Words(gap.Hosts), rules.Words(namesOf(goals)))
	}
	declined := w.command.RequireConsent(hazard)
	for _, g := range goals {
		g.Err = declined
		if gap.NoMajority && w.couldRunService(g) && !w.command.Force {
			g.Err = refusal.New("repeat the command with contact, or add --force", "its service could run twice, so it is not created without contact")
		}
	}
}

// guardArchived looks for the data of new resources in their target. If that cannot be read, each of them can have
// some.
func (w worker) guardArchived(ctx context.Context, target string, goals []*rules.Goal) {
	stored, err := withData(ctx, w.Session, target, namesOf(goals))
	hold := w.holdFor(target)
	hazard := control.Hazard{Question: createQuestion}
	restore := status.RestoreCommandFor(hold)
	if err != nil {
		hazard.Effects = control.Effect("the target %s cannot be read (%v), and can have data of these new resources: %s. "+
			"To get that data, run before the first write: %s", target, err, rules.Words(namesOf(goals)), restore)
		hazard.Remedy = "repeat the command on a node that can read the target"
	} else if len(stored) > 0 {
		hazard.Effects = control.Effect("the target %s has data of these new resources, which begin empty: %s. "+
			"To get that data, run before the first write: %s", target, rules.Words(stored), restore)
		hazard.Remedy = "restore first, and apply the file afterwards"
	}
	declined := w.command.RequireConsent(hazard)
	for _, g := range goals {
		if err != nil || slices.Contains(stored, string(g.Name)) {
			g.Archived = hold
			g.Request.Origin = new(schema.ContentOrigin)
			g.Err = declined
		}
	}
}

// liftNeedlessHolds starts the services that wait for an archive which does not exist. The apply that has created their
// resources could not read the target, as on a node that lacks it.
func (w worker) liftNeedlessHolds(ctx context.Context, goals []rules.Goal) error {
	held := map[string][]string{}
	for _, g := range goals {
		hold := schema.ServiceHeld.Of(g.Name).Get(w.Tree)
		existed := g.Request == nil && g.Err == nil
		waitsForTarget := hold.Reason == schema.HoldArchive && hold.Target == targetOf(&g)
		if existed && waitsForTarget && w.seesAllOf(hold.Target) {
			held[hold.Target] = append(held[hold.Target], string(g.Name))
		}
	}
	for _, target := range slices.Sorted(maps.Keys(held)) {
		stored, err := withData(ctx, w.Session, target, held[target])
		if err != nil {
			w.Detail("the services still wait for the target %s: %v", target, err)
			continue
		}
		for _, name := range lists.Filter(held[target], func(name string) bool { return !slices.Contains(stored, name) }) {
			one := w.on(symlinktree.Resource(name))
			if err := one.Quietly().Apply(rules.DeleteAll(w.Tree, schema.ServiceHeld.Of(one.Res).Path)); err != nil {
				return err
			}
			one.tell("release", "the service of "+name+", because the target "+target+" has no data of it", nil)
		}
	}
	return nil
}

// seesAllOf reports whether each peer with a named target provably has the same place as this node.
func (w worker) seesAllOf(target string) bool {
	own := schema.Target.Of(w.Node, target).Get(w.Tree)
	canDiffer := func(peer string) bool {
		other, has := schema.Target.Of(peer, target).Lookup(w.Tree)
		return has && (other.Identities == "" || policy.TargetsDiffer(own, other))
	}
	return own.Identities != "" && !slices.ContainsFunc(rules.PeersOf(w.Tree, "", w.Node), canDiffer)
}
