package ops

import (
	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/internal/format/schema"
)

// endStartWait needs consent to make the host primary while old, the last primary, waits since its start for members that
// can have been promoted. If old is the host, it ends that wait. Consent also counts if marsd has not reported the wait
// yet.
func endStartWait(s *control.Session, old string) error {
	if old == "" || schema.DeviceOn.Of(s.Res, old).Get(s.Tree) {
		return nil
	}
	hazard := control.Hazard{Question: "Serve without contact?", Remedy: "restore the contact, and the wait ends by itself"}
	awaited := rules.AwaitedMembers(s.Tree, s.Res, old)
	if awaited != "" {
		hazard.Effects = control.Effect("%s has not heard from %s since its start. If another member was promoted meanwhile, "+
			"%s serves old data, and the writes of one side are lost in a split brain", old, awaited, s.Host)
	}
	if err := s.RequireConsent(hazard); err != nil {
		return err
	}
	hasConsent := awaited != "" || s.Consents()
	if old != s.Host || !hasConsent {
		return nil
	}
	return s.Apply([]change.Op{change.Set(schema.StartAlone.Of(s.Res, s.Host).To(true))})
}
