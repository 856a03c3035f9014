package cli

import (
	"context"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

var (
	optRepair   = switchOption(option{name: "repair", strict: true, help: "correct the sectors whose right content is known"})
	optFromHost = textOption(option{name: "from", value: "HOST", nonEmpty: true, strict: true, complete: hostNames,
		help: "with --repair: the member with the right copy"})
	optKept = textOption(option{name: "kept", value: "NUMBER", nonEmpty: true, strict: true,
		help: "with --from: restore the sectors of that host that repair NUMBER has overwritten"})
)

func verifyVerbs() []verb {
	return []verb{{
		name: "verify", args: "RES", suggestFor: "scrub compare",
		help: "scrub: compare the disks of all members while the device is in use; --repair corrects them",
		about: "Each member reads its disk at the same log position, and heals the blocks that fail their checksums. " +
			"The command has no time limit; --no-wait only starts the scrub. " +
			"Exit code 0: all copies are equal; 4: a copy differs or is " +
			"unreadable, or the scrub has healed damage and --repair is not given; 5: a member or a backup target was " +
			"not compared. Where copies differ although no checksum fails, --repair writes the right content, also on " +
			"the primary: that of the majority, or else that of the copy that agrees with the log. If neither decides, " +
			"no copy changes, and the exit code is 4. The same holds if a disk that differs was changed while it was " +
			"closed. With --repair --from HOST that member wins, and with --repair --force the primary. They heal " +
			"first, too, and only " +
			"these accept a block that cannot be healed. The repair keeps the overwritten " +
			"sectors, and prints the command with --kept that chooses them instead.",
		example: "marsadm verify r0 --watch",
		options: uses(optRepair, optFromHost, optKept, optWatch.withHelp("show the progress (2)")),
		res:     oneRes, json: true, unlimited: true, each: verify,
	}, {
		name: "verify-stop", args: "RES",
		help:    "cancel the running scrub",
		about:   "The members remove their snapshots. Differences that were found stay reported.",
		example: "marsadm verify-stop r0",
		res:     oneRes, each: call(ops.StopVerify),
	}, setVerb(setting.VerifyInterval, setVerifyInterval, verb{
		help: "set how often marsd scrubs the copies, for example every 7d; 0 = never",
		about: "INTERVAL is a duration such as 12h or 7d, or a number of seconds. The default is 30d, with a first " +
			"scrub five minutes after the initial sync. With another interval, the primary starts a scrub when the " +
			"last one is that old, or at once if there was none. A scheduled scrub repairs what checksums, the " +
			"majority or the log decide. A copy that has not been proven equal for two intervals raises a warning.",
		example:  "marsadm set-verify-interval r0 7d",
		complete: offer("0", "1d", "7d", "30d"),
	}), getVerb(setting.VerifyInterval.Row, verb{
		help:    "print the scrub interval in seconds",
		about:   "0 means that no scrub is scheduled.",
		example: "marsadm get-verify-interval r0",
	}), setVerb(setting.Checksums, setChecksums, verb{
		help: "set whether each block has a checksum, which each read checks",
		about: "The default is on: a block that fails its checksum is healed from another member. Turn it off if the " +
			"disks of all members are on ZFS or btrfs, which have their own checksums. After on, the members read " +
			"their disks once in the background.",
		example: "marsadm set-checksums r0 off",
	})}
}

func verify(ctx context.Context, j *job) error {
	j.liftTimeout()
	if optKept.of(j) != "" {
		return ops.RestoreKept(ctx, j.Session, optKept.of(j), optFromHost.of(j))
	}
	ctx, cancel := j.deadline(ctx)
	defer cancel()
	copies, err := ops.Verify(ctx, j.Session, optRepair.of(j), optFromHost.of(j))
	j.followInterval = 0 // there is no copy to follow
	if j.result != nil && len(copies) > 0 {
		resultMu.Lock()
		defer resultMu.Unlock()
		j.result.Verify = append(j.result.Verify, verifyJSON(string(j.Res), copies))
	}
	return err
}

// verifyReport is the result for one resource as `verify --json` shows it.
type verifyReport struct {
	Resource string       `json:"resource"`
	Copies   []copyReport `json:"copies"`
}

// copyReport is schema.VerifiedCopy as `verify --json` shows it.
type copyReport struct {
	Host      string                 `json:"host"`
	Outcome   string                 `json:"outcome"`
	Reason    string                 `json:"reason"`
	Text      string                 `json:"text"`
	Different int64                  `json:"different_bytes"`
	Ranges    []schema.VerifiedRange `json:"ranges"`
	Repaired  int64                  `json:"repaired_bytes"`
}

func verifyJSON(res string, copies []schema.VerifiedCopy) verifyReport {
	r := verifyReport{Resource: res}
	for _, c := range copies {
		one := copyReport{Host: c.Host, Outcome: string(c.Outcome), Reason: string(c.Reason), Text: c.Text,
			Ranges: []schema.VerifiedRange{}, Repaired: c.Repaired}
		if c.Defect != nil {
			one.Different = c.Defect.Bytes
			one.Ranges = append(one.Ranges, c.Defect.Ranges...)
		}
		r.Copies = append(r.Copies, one)
	}
	return r
}

func setVerifyInterval(_ context.Context, j *job, interval time.Duration) error {
	return ops.SetVerifyInterval(j.Session, interval)
}

func setChecksums(_ context.Context, j *job, on bool) error { return ops.SetChecksums(j.Session, on) }

// verified writes when each copy was last proven equal.
func (p *page) verified(list []status.ResourceSummary) {
	t := table{page: p, head: []string{"RESOURCE", "COPY", "PROVEN EQUAL", "LAST VERIFY"}}
	for _, r := range list {
		if r.Verify == nil {
			continue
		}
		name := r.Resource
		for _, c := range r.Verify.Copies {
			t.add(cell{name, ""}, cell{c.Host, ""}, proofCell(c), outcomeCell(c))
			name = ""
		}
	}
	if len(t.rows) > 0 {
		p.b.WriteString("\n")
		t.write()
	}
}

func proofCell(c schema.VerifiedCopy) cell {
	out := cell{"never", ""}
	if c.EqualAge != nil {
		out.text = schema.Days(*c.EqualAge, span) + " ago"
	}
	if c.Overdue {
		out.colour = yellow
	}
	return out
}

// outcomeCell describes the last scrub of a copy in a few words. The problems above the table have the ranges.
func outcomeCell(c schema.VerifiedCopy) cell {
	switch {
	case c.Defect != nil && c.Defect.Kind == schema.DefectUnreadable:
		return cell{size(c.Defect.Unreadable) + " unreadable", red}
	case c.Defect != nil:
		return cell{size(c.Defect.Bytes) + " differ", red}
	case c.Outcome == schema.CopyEqual || c.Outcome == schema.CopyRepaired:
		return cell{c.Text, green}
	case c.Reason != "":
		return cell{"not compared: " + string(c.Reason), yellow}
	}
	return cell{c.Text, ""}
}
