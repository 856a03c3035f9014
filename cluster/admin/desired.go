package admin

import (
	"context"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/status"
)

// ApplyResult is the result of Apply and RestoreAll. It is also valid with an error.
type ApplyResult struct {
	Result
	Differences []Difference
}

// Difference is a key of cluster.yaml that has another value in the cluster.
type Difference struct {
	Resource string // empty for the voters and the defaults
	Key      string // like size, volumes.wal or defaults.copies; content for a restore
	From, To string // empty: no value
	Failed   bool   // the resource has had an error, so the difference can remain; lost sectors alone are none
}

// Apply creates, enlarges and sets what a cluster.yaml describes: voters, defaults and resources. It runs on any node,
// checks the whole file first, and deletes nothing. Force allows a shorter retention or archive. The timeout
// counts for each resource, and a failure of one does not stop the others. Several goroutines call the observer, one at
// a time.
//
// A new resource that may have data in a backup target or on an unreachable node needs Yes, and so does the removal of
// a mount below units.
func (c *Client) Apply(ctx context.Context, file []byte, o Options) (ApplyResult, error) {
	return c.converge(ctx, "apply", o, func(s *control.Session) ([]ops.ApplyOutcome, error) { return ops.Apply(ctx, s, file) })
}

// AwaitWishes waits until the voters and the resources of an applied cluster.yaml have reached their desired state. It
// fails early if a setting needs a command. It returns the settings that are not satisfied; with NoWait it does so at
// once and without an error.
func (c *Client) AwaitWishes(ctx context.Context, file []byte, o Options) (unmet []status.WishReport, err error) {
	_, err = c.onCluster(ctx, "apply", rules.Access{ReadOnly: true}, o, func(ctx context.Context, s *control.Session) (err error) {
		unmet, err = ops.AwaitPolicies(ctx, s, file)
		return err
	})
	return unmet, err
}

// Export returns the cluster.yaml for which Apply changes nothing. marsd need not run.
func (c *Client) Export(ctx context.Context) (file []byte, err error) {
	_, err = c.onCluster(ctx, "export", rules.Access{ReadOnly: true}, Options{}, func(_ context.Context, s *control.Session) (err error) {
		file, err = ops.ExportDesired(s)
		return err
	})
	return file, err
}

// Defaults returns the defaults that Apply has stored, by KEY or KEY.OPTION.
func (c *Client) Defaults(ctx context.Context) (defaults map[string]string, err error) {
	_, err = c.onCluster(ctx, "export", rules.Access{ReadOnly: true}, Options{}, func(_ context.Context, s *control.Session) error {
		defaults = desired.Defaults(s.Tree)
		return nil
	})
	return defaults, err
}

// ApplyDefaults gives a resource the defaults that concern no disk, except for some keys. It is for a caller that has used
// ProvisionOptions.NoDefaults.
func (c *Client) ApplyDefaults(ctx context.Context, res string, except []string, o Options) (Result, error) {
	return c.onResource(ctx, "apply", res, rules.Access{AnyResource: true}, o, func(ctx context.Context, s *control.Session) error {
		return ops.GiveDefaults(ctx, s, except)
	})
}

// RestoreAllOptions are the options of RestoreAll. The timeout counts for each wait, but not for the copy.
type RestoreAllOptions struct {
	Options
	Rehearsal       bool   // this is a restore test, so a later RestoreAll skips the archives of these resources
	KeyFile         string // the restore key of an encrypted backup target
	CredentialsFile string // for a bucket; default: those of the named target, or the environment
	Resource        string // only this resource or directory of the target, even if it was deleted
	At              string // a time or a named restore point; default: the newest recovery point
	StoredBefore    string // a time after which uploads are ignored
	StartServices   bool   // units and virtual IPs do not wait for marsadm start-service
}

// RestoreAll makes each resource of a backup target that the cluster lacks, with its settings and a replica on this
// node. It also fills those that were never written, and leaves out those that were deleted. A cluster that has never
// had defaults or voters also gets these. Failures and the observer are as for Apply.
//
// An unproven choice among directories needs Yes. Without Yes, data that stays unrestored gives CodeIncomplete.
func (c *Client) RestoreAll(ctx context.Context, target string, o RestoreAllOptions) (ApplyResult, error) {
	src := ops.RestoreSource{ArchiveTarget: ops.ArchiveTarget{Name: target, KeyFile: o.KeyFile, CredentialsFile: o.CredentialsFile},
		Resource: o.Resource, At: o.At, StoredBefore: o.StoredBefore, Drill: o.Rehearsal}
	return c.converge(ctx, "restore", o.Options, func(s *control.Session) ([]ops.ApplyOutcome, error) {
		return ops.RestoreAll(ctx, s, src, o.StartServices)
	})
}

// converge runs an operation on many resources, without a timeout for the whole.
func (c *Client) converge(ctx context.Context, name string, o Options, run func(*control.Session) ([]ops.ApplyOutcome, error)) (
	r ApplyResult, err error,
) {
	r.Result, err = c.onCluster(ctx, name, rules.Access{Mounted: true}, o, func(_ context.Context, s *control.Session) error {
		outcomes, err := run(s)
		for _, one := range outcomes {
			for _, d := range one.Differences {
				r.Differences = append(r.Differences, Difference{one.Resource, d.Key, d.From, d.To, one.Failed()})
			}
		}
		return err
	})
	return r, err
}
