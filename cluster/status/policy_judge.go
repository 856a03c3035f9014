package status

import (
	"fmt"
	"slices"

	"mars/cluster/model/desired"
	"mars/cluster/model/failover"
	"mars/cluster/model/policy"
	"mars/cluster/model/pool"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// This file judges each key of cluster.yaml. It reuses the reports and the conditions, so it reads few links.

// met is the judgment of a key that is satisfied or off.
var met setting.Judgment

// judges has the function for each kind of evidence.
var judges = map[setting.Evidence]func(judge, *desired.Key) setting.Judgment{
	setting.ByLink:           func(judge, *desired.Key) setting.Judgment { return met },
	setting.ByCopies:         judge.copies,
	setting.ByPools:          judge.pools,
	setting.ByLabels:         judge.labels,
	setting.ByFlush:          judge.flush,
	setting.ByDurability:     judge.durability,
	setting.ByStandbys:       judge.standbys,
	setting.ByProofs:         judge.proofs,
	setting.ByChecksums:      judge.checksums,
	setting.ByRecoveryWindow: judge.pitr,
	setting.ByArchive:        judge.archive,
	setting.ByService:        judge.service,
	setting.ByDrills:         judge.drills,
}

// judge has the facts about a resource. Its finder has found all conditions.
type judge struct {
	*finder
	Copies   *CopiesReport       // nil if no number was asked for
	Failover *AutoFailoverReport // nil while that is off
	Service  *ServiceReport      // nil if the resource has none
	Targets  []Finding           // of findTargets
	Growth   string              // a running resize or add-volume in words
}

// Unmet returns the keys of cluster.yaml that the actual state of the resource does not satisfy.
func (j judge) Unmet() (list []WishReport) {
	add := func(key string, verdict setting.Judgment) {
		list = append(list, reportOf(string(j.Res), key, verdict)...)
	}
	add("size", j.size())
	add("settings", j.settings())
	for _, k := range desired.Keys {
		add(k.Name, judges[k.Evidence()](j, k))
	}
	return list
}

func reportOf(res, key string, j setting.Judgment) []WishReport {
	if j.State == setting.Met {
		return nil
	}
	return []WishReport{{Resource: res, Key: key, State: string(j.State), Cause: j.Cause, NeedsCommand: j.Final}}
}

// found returns the first finding with one of the conditions; nil if there is none.
func (j judge) found(conditions ...*Condition) *Finding {
	if i := slices.IndexFunc(j.Findings, func(f Finding) bool { return f.Is(conditions...) }); i >= 0 {
		return &j.Findings[i]
	}
	return nil
}

// unless returns a failure if one of the named conditions was found, and met otherwise.
func (j judge) unless(conditions ...*Condition) setting.Judgment {
	if f := j.found(conditions...); f != nil {
		return setting.Failing(f.Problem)
	}
	return met
}

// size also judges the key volumes.
func (j judge) size() setting.Judgment {
	if f := j.found(condResizeDiskSmall, condVolumeNoDisk, condVolumeDiskUnusable, condPoolOrderUnfinished,
		condCloneIncomplete, condRestoreIncomplete); f != nil {
		return setting.Failing(f.Problem)
	}
	if f := j.found(condCloneRunning, condRestoreRunning, CondVolumeCopying); f != nil {
		return setting.Pending(f.Problem)
	}
	if j.Growth != "" {
		return setting.Pending(j.Growth)
	}
	return met
}

// settings judges whether the command that has created the resource has stored all of its settings.
func (j judge) settings() setting.Judgment {
	if f := j.found(condSettingsUnfinished, condRestoreIncomplete); f != nil && schema.Unconfigured.Of(j.Res).Exists(j.Tree) {
		return setting.Blocked(f.Problem)
	}
	if verb, unconfigured := schema.Unconfigured.Of(j.Res).Lookup(j.Tree); unconfigured {
		return setting.Pending(verb + " has not stored all of them yet")
	}
	return met
}

// census returns the copies, also if no number was asked for.
func (j judge) census() pool.Census {
	if j.Copies == nil {
		return takeCensus(j.Context)
	}
	return CensusOf(j.Tree, j.Res, j.Copies)
}

// suffice judges whether the healthy copies satisfy a requirement. The result is pending if they do so only together
// with the copies that are syncing, or whose nodes are drained and unreachable.
func (j judge) suffice(holds func([]pool.Copy) bool, lack string) setting.Judgment {
	census := j.census()
	sound := census.In(pool.Sound)
	if holds(sound) {
		return met
	}
	arriving := census.In(pool.Arriving)
	drained := lists.Filter(census.In(pool.Silent), func(c pool.Copy) bool { return j.MayBeOff(c.Host) })
	switch {
	case !holds(slices.Concat(sound, arriving, drained)):
		for _, c := range census.In(pool.Impaired, pool.Silent, pool.Failed) {
			lack += fmt.Sprintf("; %s is %s", c.Host, copyStateText(c.State))
		}
		return setting.Failing(lack)
	case len(arriving) > 0:
		return setting.Pending(arriving[0].Host + " is syncing")
	}
	return setting.Pending(drained[0].Host + " is drained")
}

func (j judge) copies(*desired.Key) setting.Judgment {
	if f := j.found(CondCopiesSurplus); f != nil {
		return setting.Blocked(f.Problem + ": " + j.typed(f))
	}
	if j.Copies == nil || j.Copies.Sound >= j.Copies.Wanted {
		return met
	}
	enough := func(list []pool.Copy) bool { return len(list) >= j.Copies.Wanted }
	return j.suffice(enough, fmt.Sprintf("%d of %d copies are healthy", j.Copies.Sound, j.Copies.Wanted))
}

// labels judges whether the copies are spread over different values of the label. Too few copies are reported for the
// key copies, not here.
func (j judge) labels(*desired.Key) setting.Judgment {
	if j.Copies == nil || j.Copies.Spread == "" {
		return met
	}
	spread := func(list []pool.Copy) bool { return pool.Domains(list) >= min(j.Copies.Wanted, j.Copies.Sound) }
	return j.suffice(spread, "several copies have the same "+j.Copies.Spread)
}

func (j judge) pools(*desired.Key) setting.Judgment {
	f := j.found(condCopyInOtherPool)
	if f == nil {
		return met
	}
	cause := f.Problem + "; " + f.Effect
	if f.Action != "" {
		cause += ": " + j.typed(f)
	}
	return setting.Blocked(cause)
}

// typed returns the action of a finding, with its host unless that is this node.
func (j judge) typed(f *Finding) string {
	if f.On == j.Node {
		return f.Action
	}
	return "on " + f.On + ": " + f.Action
}

func (j judge) flush(*desired.Key) setting.Judgment {
	mode := schema.SyncMode.Of(j.Res).Get(j.Tree)
	if mode.Members == 0 {
		return met
	}
	enough := func(list []pool.Copy) bool { return len(list) > mode.Members }
	if verdict := j.suffice(enough, fmt.Sprintf("it needs %d healthy copies", mode.Members+1)); verdict != met {
		return verdict
	}
	if f := j.found(CondFlushWaits, CondFlushWillWait, condSyncCopiesMissing, condNoPrimary); f != nil {
		return setting.Failing(f.Problem)
	}
	if f := j.found(CondNoStandby); f != nil {
		if verdict := j.standbys(desired.AutoFailover); verdict.State == setting.OnItsWay {
			return verdict
		}
		return setting.Failing(f.Problem)
	}
	primary := j.Designated()
	if j.Failover == nil && schema.SyncModeInForce.Of(j.Res, primary).Get(j.Tree).Members == 0 {
		return setting.Pending("it is not in force on " + primary + " yet")
	}
	return met
}

func (j judge) standbys(*desired.Key) setting.Judgment {
	r := j.Failover
	if f := j.found(condFailoverPaused); f != nil {
		return setting.Blocked(f.Problem)
	}
	if r == nil || r.Ready || r.Switch != string(schema.FailoverOn) {
		return met
	}
	quorum := failover.QuorumOf(j.Tree, j.Silent)
	if !quorum.Exists || slices.ContainsFunc(quorum.Missing, func(node string) bool { return !j.MayBeOff(node) }) {
		return setting.Failing(r.Obstacle)
	}
	if verdict := j.suffice(func(list []pool.Copy) bool { return len(list) > 1 }, r.Obstacle); verdict != met {
		return verdict
	}
	isNew := j.Age(j.Stamp(schema.AutoFailover.Of(j.Res).Path)) < policyGrace
	roleMoves := r.Holder == "" && j.Designated() != ""
	if isNew || roleMoves || len(quorum.Missing) > 0 {
		return setting.Pending(r.Obstacle)
	}
	return setting.Failing(r.Obstacle)
}

// proofs judges whether the scheduled scrubs confirm the data in time.
func (j judge) proofs(*desired.Key) setting.Judgment { return j.unless(condVerifyOverdue) }

func (j judge) pitr(*desired.Key) setting.Judgment {
	return j.keeping(policy.Retention, condRetentionShort, condRetentionDamaged, condSnapshotDirMissing)
}

func (j judge) archive(*desired.Key) setting.Judgment {
	for _, f := range j.Targets {
		for _, m := range j.policies().Keepers(policy.Archive) {
			if f.Link == schema.Target.Of(m.Host, m.Archive.Target).Path {
				return setting.Blocked(m.Host + " writes it outside of the shared directory")
			}
		}
	}
	return j.keeping(policy.Archive, condArchiveBehind)
}

// keeping judges a retention or an archive. A member with one of the faults does not meet it.
func (j judge) keeping(k policy.Kind, faults ...*Condition) setting.Judgment {
	if !policy.Concerns(j.Tree, j.Res, j.Members...) {
		return met
	}
	res := j.policies()
	if differing := res.Differing(k); len(differing) > 0 {
		return setting.Blocked(fmt.Sprintf("%s has the %s %s", differing[0].Host, k, differing[0].Words(k)))
	}
	if f := j.found(unmetCondition[k]); f != nil {
		return setting.Failing(f.Problem)
	}
	if f := j.found(condTargetMissing); f != nil && k == policy.Archive {
		return setting.Blocked(f.Problem)
	}
	isFaulty := func(host string) bool {
		return slices.ContainsFunc(j.Findings, func(f Finding) bool { return f.About == host && f.Is(faults...) })
	}
	verdict := res.Judge(k, func(host string) bool { return j.Silent(host) || isFaulty(host) })
	if verdict.State == setting.NotMet && j.found(faults...) != nil {
		return j.unless(faults...)
	}
	return verdict
}

// unmetVoters judges the key voters. r can be nil.
func unmetVoters(c *Context, r *VotersReport) []WishReport {
	if r == nil {
		return nil
	}
	return reportOf("", "voters", judgeVoters(c, r))
}

func judgeVoters(c *Context, r *VotersReport) setting.Judgment {
	removed := desired.RemovedVoters(c.Tree)
	unexcused := lists.Filter(r.Missing, func(node string) bool { return !c.Silent(node) || !c.MayBeOff(node) })
	switch {
	case len(removed) > 0:
		return setting.Blocked("the voter " + removed[0] + " has left the cluster, and no other node has its vote")
	case len(unexcused) > 0:
		return setting.Failing("no vote from " + wording.List(unexcused))
	case !r.Quorum:
		return setting.Failing("they have no quorum")
	case len(r.Missing) > 0:
		return setting.Pending(r.Missing[0] + " is drained")
	}
	return met
}
