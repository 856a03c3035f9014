package cli

import (
	"slices"

	"mars/internal/format/schema"
)

// freeLinks are replicated, and have whatever an administrator or another program has put there.
var freeLinks = []*schema.Row{
	schema.Userspace.Row, schema.ResourceUserspace.Row, schema.Default.Row, schema.ResourceDefault.Row, schema.MemberDefault.Row,
}

// harmlessLocalLinks has the state that a node keeps for itself. Its other local links carry requests and their
// answers, and so tokens, the arguments of jobs and the output of programs.
var harmlessLocalLinks = []*schema.Row{
	schema.Allowance.Row, schema.AllowedUnits.Row, schema.AttachFuse.Row, schema.Called.Row,
	schema.Held.Row, schema.KernelDevice.Row, schema.KnownPool.Row, schema.LastCopy.Row, schema.Leases.Row,
	schema.LocalDefaultExport.Row, schema.Protect.Row, schema.ReconnectBy.Row, schema.Removed.Row, schema.Resyncing.Row,
	schema.Retention.Row, schema.SnapshotDevice.Row, schema.SyncPromise.Row,
	schema.UnflushedBoot.Row, schema.UnitsChecked.Row, schema.VolumeKernelDevice.Row,
}

// bundleShowsValue reports whether a bundle may have the value of a link. What MARS replicates has no secret, because backup
// nodes read it, too.
func bundleShowsValue(path string) bool {
	at := schema.Find(path)
	if at.Traits.Has(schema.Local) {
		return slices.Contains(harmlessLocalLinks, at.Row)
	}
	return at.Row != nil && !slices.Contains(freeLinks, at.Row)
}
