package adm

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"mars/cluster/admin"
	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/pool/poolops"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/poolspec"
	"mars/internal/format/schema"
)

func poolVerbs() []verb {
	return []verb{
		{name: "move", args: "RES FROM [TO]", help: "replace the replica on one node by a new one in a pool",
			res: oneRes, min: 1, max: 2, anyResource: true, unlimited: true, each: move},
		{name: "evacuate", args: "HOST", help: "move all replicas of a node to pools of other nodes",
			min: 1, max: 1, unlimited: true, run: evacuate},
		{name: "set-copies", args: "RES N", help: "ask for a number of copies, and add the missing replicas in pools",
			res: oneRes, min: 1, max: 1, anyResource: true, each: setCopies},
		{name: "set-activation", args: "RES on|off", help: "whether the host activates volume groups and RAIDs on the devices",
			res: oneRes, min: 1, max: 1, anyResource: true, each: setActivation},
		{name: "reset-pool", args: "POOL", help: "accept new storage in the place of a broken pool of this node",
			min: 1, max: 1, run: resetPool},
	}
}

func init() {
	details["move"] = detail{"On any node. TO, or the node with most space, makes disks in a pool and copies the resource. " +
		"After a verify FROM leaves, and deletes its pool disks; other disks stay. Retention and replay delay move along. " +
		"Snapshots, the past and the protection move along; if they cannot, their loss needs --force. If FROM is the primary, TO takes " +
		"the role over, for which the device must be closed; with --live its users go on, and their requests cross the network. " +
		"A silent FROM needs --force, and keeps its disks. " +
		"After an interruption, repeat the command; the opposite move cancels it. Only an explicit --timeout limits the time.",
		"marsadm move r0 hostb hostc"}
	details["evacuate"] = detail{"Runs marsadm move for each resource with a replica on HOST, also with --live, and goes on after a failure. " +
		"From then on, also after a failure, HOST gets a new replica only from a command that names it; --lift ends that.",
		"marsadm evacuate hostb"}
	details["set-copies"] = detail{"On any node. The command returns when the missing replicas are ordered; a silent node and a lost " +
		"disk count as missing. A lower number removes no replica. With --replace-after, the primary adds a replica by itself when a " +
		"copy has been away for that long. Options that you leave out keep their values; the value off removes one. " +
		"--force stores a wish that the pools cannot meet now.",
		"marsadm set-copies r0 3 --spread site --replace-after 30m"}
	details["set-activation"] = detail{"It is off for a resource of create-resource --size, whose content may belong to a guest, and on " +
		"for others. The packaged rules of udev apply it when a device appears.",
		"marsadm set-activation r0 on"}
	details["reset-pool"] = detail{"marsd does not use a pool whose directory or volume group is not the one that it knows. " +
		"Do not reset a pool that is only not mounted: its disks would count as lost.",
		"marsadm reset-pool fast"}
}

// poolOptions are the values of the options for disks in pools.
type poolOptions struct {
	size, name, on, spread string
	replaceAfter           string
	lift                   bool
	copies                 int
}

func (p *poolOptions) bind(fs *pflag.FlagSet) {
	fs.StringVar(&p.size, "size", "", "")
	fs.Var(countFlag(&p.copies), "copies", "")
	fs.StringVar(&p.name, "pool", "", "")
	fs.StringVar(&p.on, "on", "", "")
	fs.StringVar(&p.spread, "spread", "", "")
	fs.StringVar(&p.replaceAfter, "replace-after", "", "")
	fs.BoolVar(&p.lift, "lift", false, "")
}

// createResource makes a resource of a disk, or with --size of new disks in pools.
func createResource(ctx context.Context, j *job) (err error) {
	if !j.opt.given("size") {
		for _, name := range []string{"copies", "pool", "on", "spread", "replace-after"} {
			if j.opt.given(name) {
				return refusal.Usage("create-resource: --%s needs --size", name)
			}
		}
		return withDisk((*admin.Client).CreateResource)(ctx, j)
	}
	p := j.opt.pool
	o := admin.ProvisionOptions{Options: j.options(), Copies: p.copies, Pool: p.name, Spread: p.spread}
	switch {
	case len(j.args) > 0:
		return refusal.Usage("create-resource: give either a disk or --size")
	case j.opt.given("copies") && p.copies < 1:
		return refusal.Usage("create-resource: --copies is 1 or more")
	case j.opt.given("on"):
		o.Nodes = input.List(p.on)
	}
	if o.ReplaceAfter, err = p.patience(); err != nil {
		return err
	}
	if o.Size, err = parseWantedSize(p.size); err != nil {
		return err
	}
	return errorOf(j.client().Provision(ctx, string(j.Res), o))
}

// joinResource makes a disk a replica, or with --pool new disks in a pool.
func joinResource(ctx context.Context, j *job) error {
	switch {
	case !j.opt.given("pool"):
		return withDisk((*admin.Client).JoinResource)(ctx, j)
	case len(j.args) > 0:
		return refusal.Usage("join-resource: give either disks or --pool")
	}
	return errorOf(j.client().JoinInPool(ctx, string(j.Res), j.opt.pool.name, j.options()))
}

func move(ctx context.Context, j *job) error {
	o := admin.MoveOptions{Options: j.options(), From: j.args[0], Pool: j.opt.pool.name, Live: j.opt.live, MaxPause: j.opt.maxPause}
	if len(j.args) > 1 {
		o.To = j.args[1]
	}
	j.liftTimeout()
	return errorOf(j.client().Move(ctx, string(j.Res), o))
}

func evacuate(ctx context.Context, s *session, args []string) error {
	s.liftTimeout()
	return errorOf(s.client().Evacuate(ctx, args[0],
		admin.EvacuateOptions{Options: s.options(), Pool: s.opt.pool.name, Lift: s.opt.pool.lift, Live: s.opt.live, MaxPause: s.opt.maxPause}))
}

// patience returns the value of --replace-after.
func (p *poolOptions) patience() (time.Duration, error) {
	if p.replaceAfter == "" || input.Key(p.replaceAfter) == "off" {
		return 0, nil
	}
	span, err := input.Span(p.replaceAfter)
	if err != nil {
		return 0, refusal.Usage("--replace-after: %v", err)
	}
	return span, nil
}

func setCopies(ctx context.Context, j *job) error {
	copies, err := input.Count(j.args[0])
	if err != nil {
		return refusal.Usage("set-copies: %q is no number", j.args[0])
	}
	p, o := j.opt.pool, admin.CopiesOptions{Options: j.options()}
	patience, err := p.patience()
	if err != nil {
		return err
	}
	o.Pool, o.Spread = newSetting(p.name), newSetting(p.spread)
	if j.opt.given("replace-after") {
		o.ReplaceAfter = &patience
	}
	return errorOf(j.client().SetCopies(ctx, string(j.Res), copies, o))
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

func setActivation(_ context.Context, j *job) error {
	on, err := parseOnOff("set-activation", j.args[0])
	if err != nil {
		return err
	}
	return j.Apply([]change.Op{change.Set(schema.Activation.Of(j.Res).To(on))})
}

func resetPool(ctx context.Context, s *session, args []string) error {
	return poolops.ResetPool(ctx, s.Session, args[0])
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
			cell{poolspec.LabelText(x.Labels), ""})
	}
	t.write()
	p.b.WriteString("\n")
}
