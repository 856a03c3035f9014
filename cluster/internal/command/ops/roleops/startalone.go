package roleops

import (
	"mars/cluster/internal/command/change"
	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/rules/rolerules"
	"mars/internal/format/schema"
)

// endStartWait lets a designated host become primary that waits since its start for members which can have been
// promoted. That needs consent. Consent also counts if marsd has not come to that wait yet.
func endStartWait(s *control.Session) error {
	if !schema.Primary.Of(s.Res).Is(s.Tree, s.Host) || schema.DeviceOn.Of(s.Res, s.Host).Get(s.Tree) {
		return nil
	}
	awaited := rolerules.AwaitedMembers(s.Tree, s.Res, s.Host)
	if awaited == "" && !s.Consents() {
		return nil
	}
	if awaited != "" {
		err := s.RequireConsent(control.Hazard{
			Effects: control.Effect("%s has not heard from %s since its start. If another member was promoted meanwhile, "+
				"%[1]s serves old data, and the writes of one side are lost in a split brain", s.Host, awaited),
			Question: "Serve without contact?",
			Remedy:   "restore the contact, and the wait ends by itself",
		})
		if err != nil {
			return err
		}
	}
	return s.Apply([]change.Op{change.Set(schema.StartAlone.Of(s.Res, s.Host).To(true))})
}
