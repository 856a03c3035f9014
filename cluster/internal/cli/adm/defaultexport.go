package adm

import (
	"context"

	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/model/refusal"
	"mars/cluster/internal/model/setting"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

func defaultExportVerbs() []verb {
	return []verb{setVerb(setting.DefaultExport, setDefaultExport, verb{
		help: "resource that clients of the NBD port get when they name none; nothing = unset",
		about: "marsd sets it when such a client comes while the cluster has exactly one resource, and never changes it. " +
			"A node that does not serve that resource refuses the client. (none): clients have to name a resource. " +
			"marsd --nbd-default-export wins on its node.",
		example:  "marsadm set-global-nbd-default-export r0",
		complete: orNone(resourceNames(&verb{})),
	}), getVerb(setting.DefaultExport.Row, verb{
		help:    "print it (nothing if unset)",
		example: "marsadm get-global-nbd-default-export",
	})}
}

func setDefaultExport(_ context.Context, j *job, t setting.Text) error {
	if len(j.args) == 0 {
		return j.store(setting.DefaultExport.Row, t)
	}
	if res, _, further := volume.SplitDeviceName(t.Stored); further && rules.Exists(j.Tree, res) {
		return refusal.New("let the client name the export "+t.Stored, "only the first volume of %s can be the default export", res)
	}
	if r := symlinktree.Resource(t.Stored); t.Stored != symlinktree.NoHost && !schema.Size.Of(r).Exists(j.Tree) {
		return refusal.NotFound.New("marsadm view all", "resource %s does not exist", r)
	}
	return j.store(setting.DefaultExport.Row, t)
}
