package rules

import (
	"fmt"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// CheckGuest refuses if host is not a guest.
func CheckGuest(t status.Tree, r symlinktree.Resource, host string) error {
	switch {
	case status.IsMember(t, string(r), host):
		return refusal.New(fmt.Sprintf("marsadm leave-resource %s", r), "%s is a member of it, not a guest", host)
	case !schema.Device.Of(r, host).Exists(t):
		return refusal.NotFound.New("", "%s is no guest of it", host)
	}
	return nil
}
