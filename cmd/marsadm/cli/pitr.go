package cli

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

var (
	optDaily = newOption(0, input.Count, option{name: "daily", value: "DAYS", strict: true, complete: offer("7", "30"),
		help: "also keep one recovery point per day for this many days (0)"})
	optMaxSize = textOption(option{name: "max-size", value: "SIZE", strict: true, complete: offer("10G", "200G"),
		help: "the most space that the recovery window may use (no limit)"})
	optDelete = switchOption(option{name: "delete", strict: true, help: "delete the named restore point"})
	optTo     = textOption(option{name: "to", value: "TIME", nonEmpty: true, strict: true, complete: pointsInTime,
		help: "the point in time to roll back to"})
)

func pitrVerbs() []verb {
	return []verb{setVerb(setting.Retention.Setting, setRetention, verb{
		help: "enable point-in-time recovery on this host, with a retention such as 24h; 0 = off",
		about: "The recovery window starts now, and exists only on this host. Choose a secondary, so that the " +
			"primary has no extra load. The window uses up to twice the amount of data written, in /mars or below " +
			"the snapshot-dir of marsd. Beyond the retention, --daily keeps one recovery point per day, and named " +
			"restore points are kept. When --max-size is reached or free space runs out, marsd drops the oldest " +
			"recovery points, and status warns. A change that deletes recovery points needs --force.",
		example: "marsadm set-retention r0 24h --daily 30 --max-size 200G",
		options: uses(optDaily, optMaxSize),
	}), setVerb(setting.Protection.Setting, setProtection, verb{
		help: "protect the recovery window and snapshots of this host from requests of other nodes",
		about: "It needs a secondary with a retention and without --max-size. The host keeps its replica when other nodes " +
			"delete the resource or remove the host from it. The replica stalls instead of being promoted, removing a " +
			"volume, or dropping recovery points for lack of space. While it holds back such a request, off needs " +
			"consent (--yes).",
		example: "marsadm set-protection r0 on",
	}), timelineVerb(), {
		name: "mark", args: "RES NAME", suggestFor: "bookmark tag mark-create",
		help: "create a named restore point at the current position, on all members",
		about: "The restore point covers all writes so far, on whichever member you run the command. If no primary is " +
			"reachable, it gets the position of this host, which needs consent (--yes) if that can lack writes. Members " +
			"with a retention keep a restore point beyond that retention. --delete deletes the name on all members, but " +
			"the content only on this host.",
		example: "marsadm mark r0 before-upgrade",
		undo:    "mark --delete",
		forms:   []form{{word: "--delete", suggestFor: "unmark"}},
		options: uses(optDelete),
		res:     oneRes, min: 1, max: 1, openers: true, each: restorePoint,
	}, bisectVerb(), {
		name: "rewind", args: "RES --to TIME",
		suggestFor: "rollback roll-back revert undo snapshot-rollback snapshot-revert snapshot-restore lvconvert",
		help:       "point-in-time recovery: roll a resource back on all members",
		about: "Run it on the primary while the device is closed. TIME can also name a restore point, or a snapshot " +
			"of any member, even without a retention. The rollback writes the blocks that differ as new writes, with " +
			"data from any member that has the recovery point. If a scrub has found that this member's copy differs, " +
			"the command needs --force. The replicas follow, and another rewind undoes the rollback. --dry-run shows " +
			"the amount of data. If marsadm, marsd or the primary stops meanwhile, the rollback is completed or " +
			"undone before the device appears. There is no time limit unless you give --timeout.",
		example: "marsadm rewind r0 --to before-upgrade",
		options: uses(optTo, optKeepContent.withHelp("abandon an interrupted rollback, and keep the content as it is")),
		res:     oneRes, single: true, unlimited: true, json: true, each: rewind,
	}}
}

// local returns a time in the zone of the user.
func (s *session) local(t time.Time) time.Time { return t.In(s.env.Now().Location()) }

func setProtection(ctx context.Context, j *job, on bool) error {
	return ops.SetProtection(ctx, j.Session, on)
}

// retention combines the duration with the options --daily and --max-size.
func (j *job) retention(p schema.RetentionPolicy) (r schema.RetentionPolicy, err error) {
	r = schema.RetentionPolicy{Keep: p.Keep, Daily: optDaily.of(j)}
	if optMaxSize.given(j) {
		if r.MaxSize, err = input.Size(optMaxSize.of(j), input.BinaryAndDecimal); err != nil {
			return r, refusal.Usage("--max-size: %v", err)
		}
	}
	return r, nil
}

func setRetention(ctx context.Context, j *job, p schema.RetentionPolicy) error {
	r, err := j.retention(p)
	if err != nil {
		return err
	}
	return ops.SetRetention(ctx, j.Session, r)
}

func restorePoint(ctx context.Context, j *job) error {
	if optDelete.of(j) {
		return ops.DeleteRestorePoint(ctx, j.Session, j.args[0])
	}
	return ops.SetRestorePoint(ctx, j.Session, j.args[0])
}

// rewindReport is schema.RewindResult as `rewind --json` shows it.
type rewindReport struct {
	Position string  `json:"position"`
	Time     float64 `json:"time_seconds"`
	Changed  int64   `json:"changed_bytes"`
	Written  int64   `json:"written_bytes"`
	Before   string  `json:"position_before"`
	Undo     string  `json:"snapshot_before,omitempty"`
}

func unixSeconds(t time.Time) float64 { return float64(t.UnixMicro()) / 1e6 }

func rewind(ctx context.Context, j *job) error {
	j.liftTimeout()
	ctx, cancel := j.deadline(ctx)
	defer cancel()
	switch {
	case optKeepContent.of(j) == (optTo.of(j) != ""):
		return refusal.Usage("rewind needs either --to TIME, or --keep-content")
	case optKeepContent.of(j):
		return ops.KeepMixture(ctx, j.Session)
	}
	r, err := ops.Rewind(ctx, j.Session, optTo.of(j))
	if err == nil && j.result != nil {
		j.result.Rewind = &rewindReport{r.At, unixSeconds(r.Time), r.Data + r.Zeroes, r.Written, r.Before, r.Undo}
	}
	return err
}

// protection writes a sentence for each node that protects a recovery window.
func (p *page) protection(list []status.ResourceSummary) {
	byHost := make(map[string][]string)
	for _, r := range list {
		for _, t := range r.Timelines {
			if t.Protected {
				byHost[t.Host] = append(byHost[t.Host], r.Resource)
			}
		}
	}
	if len(byHost) > 0 {
		p.b.WriteString("\n")
	}
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		names := strings.Join(byHost[host], ", ")
		if n := len(byHost[host]); n > manyResources && !p.all {
			names = countOf(n, "resource", "resources")
		}
		p.b.WriteString(wording.Wrap("", printable(host+" protects its recovery window of "+names+"."), "  ", p.columns()))
	}
}
