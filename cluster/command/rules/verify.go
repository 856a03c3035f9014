package rules

import (
	"fmt"
	"slices"

	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/model/verifystate"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// CheckVerifier returns an error unless the resource has a primary that can lead a scrub now.
func CheckVerifier(c *status.Context) error {
	r, p := c.Resource(), c.Designated()
	why := fmt.Sprintf("marsadm why %s", r)
	switch {
	case p == "":
		return refusal.New(NoPrimaryHint(c.Tree, r), "it has no primary, and only the primary can compare the copies")
	case !c.Alive(p):
		return refusal.New(why, "its primary %s does not answer", p)
	case !schema.IsPrimary.Of(r, p).Get(c.Tree):
		return refusal.New(why, "%s is designated, but is not primary yet", p)
	case schema.IsEmergency.Of(r, p).Get(c.Tree):
		return refusal.New(why, "its primary %s is in emergency mode, and writes no log", p)
	}
	return nil
}

// CanJoinVerify reports whether a scrub that is active does all that a request asks for, so that it need not start
// over. A scheduled scrub gives way, because it can have read the disks days ago.
func CanJoinVerify(s verifystate.State, wanted schema.VerifyOrder) bool {
	active := s.Latest()
	sameOrder := wanted.Mode == active.Mode && wanted.Host == active.Host
	return s.Active() && active.Mode != schema.VerifyScheduled && (wanted.Mode == schema.VerifyCompare || sameOrder)
}

// CheckRepairSource refuses a member that cannot be the source of a repair; "" names none.
func CheckRepairSource(c *status.Context, from string, force bool) error {
	r, members := c.Resource(), status.Members(c.Tree, c.Res)
	switch {
	case from == "":
	case !slices.Contains(members, from):
		return refusal.NotFound.New("members: "+Words(members), "%q is no member", from)
	case c.Silent(from):
		return refusal.New("bring it back", "%s does not answer", from)
	case !force && member.Read(c.Tree, r, from).Verdict().Defect.Kind == schema.DefectOdd:
		return refusal.WouldLoseData.New("leave out --from; --force accepts that content", "the copy of %s differs from the majority", from)
	}
	return nil
}
