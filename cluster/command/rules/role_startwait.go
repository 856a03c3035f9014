package rules

import (
	"mars/cluster/model/message"
	"mars/symlinktree"
)

// AwaitedMembers names the members for which host waits since its start, because they can have been promoted; "" if it
// does not wait for any.
func AwaitedMembers(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	why := message.Of(r, host).Get(t, message.KeyPrimary).Reason
	if why.Code != message.AwaitsContact {
		return ""
	}
	return why.Arg(message.Members)
}
