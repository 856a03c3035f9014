package rules

import (
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/desired"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// PlanForgetFinished deletes the records of apply and restore --all whose work is done. Otherwise a later change of those
// resources would look like unfinished work. Only the node of the last command deletes a record, and only one that was
// written before ended, so that no running command loses its record.
func PlanForgetFinished(t symlinktree.Reader, node string, ended symlinktree.Stamp) (batch []change.Op) {
	forget := func(link *schema.Link[schema.UnfinishedCommand], left func(symlinktree.Reader, schema.UnfinishedCommand) []string) {
		record := link.Read(t)
		hasWork := func(c schema.UnfinishedCommand) bool { return len(left(t, c)) > 0 }
		if record.V.Host == node && record.Stamp < ended && !slices.ContainsFunc(record.V.All(), hasWork) {
			batch = append(batch, change.Delete(link.Path))
		}
	}
	forget(schema.UnfinishedApply, desired.LeftByApply)
	forget(schema.UnfinishedRestore, desired.LeftByRestore)
	return batch
}
