package adm

import (
	"context"
	"strings"

	"github.com/spf13/pflag"

	"mars/cluster/admin"
	"mars/internal/admin/refusal"
)

func poolVerbs() []verb {
	return []verb{
		{name: "move", args: "RES FROM [TO]", help: "replace the replica on one node by a new one in a pool",
			res: oneRes, min: 1, max: 2, anyResource: true, unlimited: true, each: move},
		{name: "evacuate", args: "HOST", help: "move all replicas of a node to pools of other nodes",
			min: 1, max: 1, unlimited: true, run: evacuate},
	}
}

func init() {
	details["move"] = detail{"On any node. TO, or the node with most space, makes disks in a pool and copies the resource. " +
		"After a verify FROM leaves, and deletes its pool disks; other disks stay. Retention and replay delay move along. " +
		"Snapshots, the past and the protection move along; if they cannot, their loss needs --force. If FROM is the primary, TO takes " +
		"the role over, for which the device must be closed. A silent FROM needs --force, and keeps its disks. " +
		"After an interruption, repeat the command; the opposite move cancels it. Only an explicit --timeout limits the time.",
		"marsadm move r0 hostb hostc"}
	details["evacuate"] = detail{"Runs marsadm move for each resource with a replica on HOST, and goes on after a failure. " +
		"HOST gets new replicas as long as its settings have pools.",
		"marsadm evacuate hostb"}
}

// poolOptions are the values of the options for disks in pools.
type poolOptions struct {
	size, name, on, spread string
	copies                 int
}

func (p *poolOptions) bind(fs *pflag.FlagSet) {
	fs.StringVar(&p.size, "size", "", "")
	fs.IntVar(&p.copies, "copies", 0, "")
	fs.StringVar(&p.name, "pool", "", "")
	fs.StringVar(&p.on, "on", "", "")
	fs.StringVar(&p.spread, "spread", "", "")
}

// createResource makes a resource of a disk, or with --size of new disks in pools.
func createResource(ctx context.Context, j *job) (err error) {
	if !j.opt.given("size") {
		for _, name := range []string{"copies", "pool", "on", "spread"} {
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
		o.Nodes = strings.Split(p.on, ",")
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
	o := admin.MoveOptions{Options: j.options(), From: j.args[0], Pool: j.opt.pool.name}
	if len(j.args) > 1 {
		o.To = j.args[1]
	}
	j.liftTimeout()
	return errorOf(j.client().Move(ctx, string(j.Res), o))
}

func evacuate(ctx context.Context, s *session, args []string) error {
	s.liftTimeout()
	return errorOf(s.client().Evacuate(ctx, args[0],
		admin.EvacuateOptions{Options: s.options(), Pool: s.opt.pool.name}))
}
