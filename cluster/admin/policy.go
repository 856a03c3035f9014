package admin

import (
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
)

// SetRetentionWish sets the retention that one member has to have; marsd chooses the member. A shorter retention needs
// Force, and shortens only the recovery window of this node.
func (c *Client) SetRetentionWish(ctx context.Context, res string, r Retention, o Options) (Result, error) {
	return c.set(ctx, setting.WantedRetention.Row, res, o, func(ctx context.Context, s *control.Session) error {
		return ops.SetWantedRetention(ctx, s, schema.RetentionPolicy(r))
	})
}

// ArchiveWish is the archive that a resource has to have. The zero value asks for none. Durations count in whole
// seconds.
type ArchiveWish struct {
	Target   string        // a name of SetTarget
	Keep     time.Duration // every write of this duration
	Daily    int           // one recovery point per day for this many days
	Lock     time.Duration // the bucket refuses to delete a recovery point for this long
	Interval time.Duration // between two uploads; 0: ten seconds
}

// SetArchiveWish sets the archive that a resource has to have; marsd chooses the member that writes it. A shorter
// archive needs Force, as in SetRetentionWish.
func (c *Client) SetArchiveWish(ctx context.Context, res string, w ArchiveWish, o Options) (Result, error) {
	return c.set(ctx, setting.WantedArchive.Row, res, o, func(ctx context.Context, s *control.Session) error {
		return ops.SetWantedArchive(ctx, s, schema.ArchiveWish{Target: w.Target, Keep: policy.Seconds(w.Keep), Daily: w.Daily,
			Lock: policy.Seconds(w.Lock), Interval: policy.Seconds(w.Interval)})
	})
}

// TargetOptions are the options of SetTarget.
type TargetOptions struct {
	Options
	KeyFile         string // only its writer key is stored
	CredentialsFile string // of a bucket; "": the environment has them
	NoEncryption    bool   // a new target needs this or KeyFile; for a directory, Yes is enough
	Create          bool   // accept an empty or another directory as a replacement for the known one
	Unshared        bool   // other nodes have other directories on purpose; that lasts until Create or a new address

	MaxLock *time.Duration // the longest lock that a policy can set; nil: it stays, and is 0 for a new address
}

// SetTarget names a backup target, a directory or s3://BUCKET/PREFIX, on this node. An empty address removes the name.
// Another address or key for running archives needs Force.
func (c *Client) SetTarget(ctx context.Context, name, address string, o TargetOptions) (Result, error) {
	return c.set(ctx, setting.Target.Row, "", o.Options, func(ctx context.Context, s *control.Session) error {
		return ops.SetTarget(ctx, s, name, ops.ArchiveTarget{Name: address, KeyFile: o.KeyFile, CredentialsFile: o.CredentialsFile,
			NoEncryption: o.NoEncryption, MaxLock: o.MaxLock, Unshared: o.Unshared, ArchiveChoices: job.ArchiveChoices{Create: o.Create}})
	})
}
