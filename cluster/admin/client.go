package admin

import (
	"cmp"
	"context"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
)

// Config has the settings of a Client. Its zero value has the defaults of marsadm: after the environment, the
// settings of marsd in /etc/mars/marsd.conf count.
type Config struct {
	Root       string        // root of the tree; default: MARS_ROOT, else /mars
	Node       string        // name of this node; default: MARS_NODE, else the host name
	SecretFile string        // default: MARS_SECRET, else /etc/mars/secret
	Window     time.Duration // a host without contact for longer counts as unreachable; default: one minute
	// Observer gets progress and warnings, in the goroutine of the operation. It may be nil.
	Observer func(Event)
}

// Client administers the cluster from one node. Its methods are the commands of marsadm.
type Client struct {
	config Config
}

// New returns a client. It holds no resources: each operation opens the tree.
func New(config Config) *Client { return &Client{config: config} }

// Options are the options that all operations have.
type Options struct {
	Host    string        // act on behalf of this host, for example to remove a dead one; default: this node
	Force   bool          // skip the checks that may be skipped; it implies Yes
	Yes     bool          // consent to a loss that the operation would cause as a side effect, and to a stale result
	DryRun  bool          // change nothing, and wait for no change
	NoWait  bool          // do not wait until marsd has carried out the request
	Timeout time.Duration // default: ten minutes
}

// Result is the result of an operation. It is also valid with an error.
type Result struct {
	// Changes describes the changes of the tree in their order. After a dry run these are the changes that it left out.
	Changes []string
}

// open returns the session of one operation.
func (c *Client) open(name string, a rules.Access, o Options) (*control.Session, error) {
	opt := control.DefaultOptions()
	opt.Root = c.config.Root
	opt.Node = c.config.Node
	opt.Secret = c.config.SecretFile
	opt.Window = cmp.Or(c.config.Window, opt.Window)
	opt.Host = o.Host
	opt.Force = o.Force
	opt.Yes = o.Yes
	opt.DryRun = o.DryRun
	opt.NoWait = o.NoWait
	opt.Timeout = cmp.Or(o.Timeout, opt.Timeout)
	// marsd syncs its own disk. marsadm also syncs all other file systems after a detach, as the original does.
	env := control.Env{SyncAll: func() {}}.WithDefaults()
	s := control.New(name, opt, env, observer(c.config.Observer))
	if opt.Timeout < 0 || opt.Window < 0 {
		return s, refusal.Usage("%s: the timeout or the window is negative", name)
	}
	return s, s.Open(a)
}

// onCluster runs an operation within its timeout, and converts its error.
func (c *Client) onCluster(
	ctx context.Context, name string, a rules.Access, o Options, run func(context.Context, *control.Session) error,
) (Result, error) {
	s, err := c.open(name, a, o)
	changes := &recorder{Observer: s.Observer}
	if err == nil {
		err = context.Cause(ctx)
	}
	if err == nil {
		s.Observer = changes
		ctx, cancel := s.Within(ctx, s.Timeout)
		defer cancel()
		endRecord := c.beginRecord(s, a)
		err = run(ctx, s)
		err = cmp.Or(s.Tree.Err(), err) // links that could not be read have counted as missing
		endRecord(err)
	}
	return Result{changes.list}, publicError(s.Named(err))
}

// onResource is onCluster for an operation on one resource.
func (c *Client) onResource(ctx context.Context, name, res string, a rules.Access, o Options,
	run func(context.Context, *control.Session) error,
) (Result, error) {
	return c.onCluster(ctx, name, a, o, func(ctx context.Context, s *control.Session) error {
		if _, err := s.Resources(ctx, a, []string{res}); err != nil {
			return err
		}
		s = s.For(res)
		s.Record.Name(res)
		proceed, err := s.Admit(a)
		if proceed {
			if !a.NewResource && !a.ReadOnly {
				warnSplit(s)
			}
			err = run(ctx, s)
		}
		return s.Named(err)
	})
}

// set runs the operation of a setting, with the name and the access of its row. res is empty unless the setting has one.
func (c *Client) set(ctx context.Context, row *setting.Row, res string, o Options,
	run func(context.Context, *control.Session) error,
) (Result, error) {
	if row.Scope.NamesResource() {
		return c.onResource(ctx, row.Command, res, rules.AccessFor(row), o, run)
	}
	return c.onCluster(ctx, row.Command, rules.AccessFor(row), o, run)
}

func warnSplit(s *control.Session) {
	if split := rules.OpenSplit(s.Tree.Snapshot(), s.Res); split.Found {
		s.Warn("split brain between %s and %s: %s", split.Host1, split.Host2, split.Reason)
	}
}
