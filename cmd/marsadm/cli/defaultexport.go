package cli

import (
	"context"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

func defaultExportVerbs() []verb {
	return []verb{setVerb(setting.DefaultExport, setDefaultExport, verb{
		help: "set the resource for NBD clients that name no export; no value unsets it",
		about: "marsd sets it when such a client connects while the cluster has exactly one resource, and never " +
			"changes it. A node that does not serve that resource refuses the client. With the value (none), clients " +
			"have to name a resource. marsd --nbd-default-export overrides the setting on its node.",
		example:  "marsadm set-global-nbd-default-export r0",
		complete: orNone(resourceNames(&verb{})),
	}), getVerb(setting.DefaultExport.Row, verb{
		help:    "print the default NBD export (nothing if unset)",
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
