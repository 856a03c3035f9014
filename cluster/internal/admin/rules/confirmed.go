package rules

import (
	"fmt"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/status"
	"mars/symlinktree"
)

// A member is unconfirmed (symlinktree.Unconfirmed) after its machine was installed again, so that the disk may be empty, or restored, so
// that it may be old. The disk is not used until an operator says what it holds.

// joinCommand returns the command that makes the disk of an unconfirmed secondary a replica again.
func joinCommand(t status.Tree, r symlinktree.Resource, host string) string {
	return fmt.Sprintf("marsadm join-resource %s %s", r, DiskWords(t, r, host))
}

// checkConfirmed refuses to use the disk of an unconfirmed member.
func checkConfirmed(t status.Tree, r symlinktree.Resource, host string) error {
	if !status.Unconfirmed(t, string(r), host) {
		return nil
	}
	hint := fmt.Sprintf("%s copies what differs; marsadm leave-resource %s ends the membership", joinCommand(t, r, host), r)
	if status.LostPrimary(t, r) == host {
		hint = fmt.Sprintf("marsadm why %s", r)
	}
	return refusal.New(hint, "the disk of %s is not known to be a replica: the machine was installed again or restored", host)
}
