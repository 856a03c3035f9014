package adm

import (
	"context"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

func defaultExportVerbs() []verb {
	return []verb{{
		name: "set-global-nbd-default-export", args: "[RES|(none)]",
		help: "resource that clients of the NBD port get when they name none; nothing = unset",
		about: "marsd sets it when such a client comes while the cluster has exactly one resource, and never changes it. " +
			"A node that does not serve that resource refuses the client. (none): clients have to name a resource. " +
			"marsd --nbd-default-export wins on its node.",
		example:  "marsadm set-global-nbd-default-export r0",
		complete: orNone(resourceNames(&verb{})),
		max:      1, run: setDefaultExport,
	}, {
		name:     "get-global-nbd-default-export",
		help:     "print it (nothing if unset)",
		example:  "marsadm get-global-nbd-default-export",
		readOnly: true,
		run:      func(_ context.Context, s *session, _ []string) error { return s.printLink(defaultExportPath) },
	}}
}

var defaultExportPath = schema.DefaultExport.Path

func setDefaultExport(_ context.Context, s *session, args []string) error {
	if len(args) == 0 {
		return s.unset(defaultExportPath)
	}
	if res, _, further := volume.SplitDeviceName(args[0]); further && rules.Exists(s.Tree, res) {
		return refusal.New("let the client name the export "+args[0], "only the first volume of %s can be the default export", res)
	}
	if r := symlinktree.Resource(args[0]); args[0] != symlinktree.NoHost && !schema.Size.Of(r).Exists(s.Tree) {
		return refusal.NotFound.New("marsadm view all", "resource %s does not exist", r)
	}
	return s.Apply([]change.Op{change.Set(defaultExportPath, args[0])})
}
