package cli

import (
	"context"
	"time"

	"mars/cluster/command/ops"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

var optUnshared = switchOption(option{name: "unshared", strict: true,
	help: "the directory is deliberately not shared with the other hosts"})

var optMaxLock = newOption(0, input.Span, option{name: "max-lock", value: "SPAN", strict: true, complete: offer("30d"),
	help: "the longest lock that the desired state may set in the bucket (initially 0)"})

// maxLock returns nil without the option.
func maxLock(s valueSource) *time.Duration {
	if !optMaxLock.given(s) {
		return nil
	}
	return new(optMaxLock.of(s))
}

func policyVerbs() []verb {
	return []verb{setVerb(setting.Target, setTarget, verb{
		help: "define a directory or bucket as a named backup target on this host",
		about: "The name stands for the address, the writer key and the credentials, which are stored in a file next " +
			"to the cluster secret. Running archives follow a change. A different address or key needs --force. A new " +
			"target needs --key or --no-encryption; for a directory, --yes is enough.",
		example:  "marsadm set-target offsite s3://backups/mars --key writer.key",
		options:  uses(optKey, optCredentials, optNoEncryption, optMaxLock, optCreate, optUnshared),
		complete: files,
	}), setVerb(setting.WantedArchive, setArchivePolicy, verb{
		help: "let marsd choose a member that archives the resource to a named backup target",
		about: "marsd prefers a secondary, and chooses again when that member has left or has been unreachable for " +
			"30 minutes. A shorter retention or a different target needs --force on that member.",
		example: "marsadm set-archive-wish r0 offsite 7d --daily 90",
		options: uses(optDaily, optLock, optInterval),
	}), setVerb(setting.WantedRetention, setRetentionPolicy, verb{
		help:    "let marsd choose a member that provides point-in-time recovery; 0 = off",
		about:   "marsd chooses as for set-archive-wish. A shorter retention needs --force on that member.",
		example: "marsadm set-retention-wish r0 24h --daily 30",
		options: uses(optDaily, optMaxSize),
	})}
}

func setTarget(ctx context.Context, j *job, t setting.Pair[string]) error {
	return ops.SetTarget(ctx, j.Session, t.Name, ops.ArchiveTarget{Name: t.Value, KeyFile: optKey.of(j),
		CredentialsFile: optCredentials.of(j), NoEncryption: optNoEncryption.of(j), MaxLock: maxLock(j), Create: optCreate.of(j),
		Unshared: optUnshared.of(j)})
}

func setArchivePolicy(ctx context.Context, j *job, typed setting.ArchivePolicy) error {
	if typed.Off && typed.Target != "" {
		return refusal.Usage("set-archive-wish: off takes no target")
	}
	w := schema.ArchiveWish{Target: typed.Target, Keep: policy.Seconds(typed.Keep), Daily: optDaily.of(j), Lock: policy.Seconds(optLock.of(j))}
	if optInterval.given(j) {
		w.Interval = policy.Seconds(optInterval.of(j))
	}
	return ops.SetWantedArchive(ctx, j.Session, w)
}

func setRetentionPolicy(ctx context.Context, j *job, p schema.RetentionPolicy) error {
	r, err := j.retention(p)
	if err != nil {
		return err
	}
	return ops.SetWantedRetention(ctx, j.Session, r)
}
