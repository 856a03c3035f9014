package rules

import (
	"fmt"

	"mars/cluster/status"
	"mars/internal/admin/refusal"
	"mars/internal/schema"
	"mars/internal/verifystate"
)

// CheckVerifier returns an error unless the resource has a primary that can lead a verify now.
func CheckVerifier(c *status.Context) error {
	r, p := c.Resource(), c.Designated()
	why := fmt.Sprintf("marsadm why %s", r)
	switch {
	case p == "":
		return refusal.New(fmt.Sprintf("marsadm primary %s", r), "it has no primary, and only the primary can compare the copies")
	case !c.Alive(p):
		return refusal.New(why, "its primary %s does not answer", p)
	case !verifystate.CanVerify(c.Tree, p):
		return refusal.New(fmt.Sprintf("upgrade marsd on %s", p), "its primary %s runs an older release, which cannot verify", p)
	case !schema.IsPrimary.Of(r, p).Get(c.Tree):
		return refusal.New(why, "%s is designated, but is not primary yet", p)
	case schema.IsEmergency.Of(r, p).Get(c.Tree):
		return refusal.New(why, "its primary %s is in emergency mode, and writes no log", p)
	}
	return nil
}

// CanJoinVerify reports whether a verify that is active does all that an order asks for, so that it need not start over.
func CanJoinVerify(s verifystate.State, wanted schema.VerifyOrder) bool {
	active := s.Latest()
	return s.Active() && (wanted.Mode == schema.VerifyCompare || wanted.Mode == active.Mode && wanted.Host == active.Host)
}
