package service

import (
	"slices"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file tells what the reports of the members mean.

// Follows reports whether a mount, a unit or a virtual IP has to move with the primary role.
func Follows(t symlinktree.Reader, r symlinktree.Resource) bool {
	return Wanted(t, r).HasMovingPart() && !IsDormant(t, r)
}

// FollowsAfterHold reports whether a part will move with the primary role once marsadm start-service has lifted the
// hold.
func FollowsAfterHold(t symlinktree.Reader, r symlinktree.Resource) bool {
	w := Wanted(t, r)
	w.Hold = schema.ServiceHold{}
	return w.HasMovingPart() && !IsDormant(t, r)
}

// HasMovingPart reports whether the service has a mount, a unit or a virtual IP that is not held back.
func (w Spec) HasMovingPart() bool {
	mounts := slices.ContainsFunc(w.Volumes, func(v Volume) bool { return v.Path != "" })
	switch w.Hold.Reason {
	case schema.HoldArchive:
		return false
	case schema.HoldRestored:
		return mounts
	}
	return mounts || len(w.Units) > 0 || len(w.Addresses) > 0
}

// IsActive reports whether a part of the service can be up on a member. The units of templates do not count.
func IsActive(t schema.Reader, r symlinktree.Resource, host string) bool {
	report := schema.Service.Of(r, host).Get(t)
	return report.Active
}

// WhyUnfit returns why a member could not run the service; "" if it could, or has not checked the present keys yet.
func WhyUnfit(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	report, _ := Answer(t, r, host)
	return report.Unfit
}

// FaultOf returns the health test that a member fails at present; "" if it passes all.
func FaultOf(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	report, _ := Answer(t, r, host)
	return report.Fault
}

// Answer returns the report of a member if that is about the present keys.
func Answer(t schema.Reader, r symlinktree.Resource, host string) (schema.ServiceReport, bool) {
	report, ok := schema.Service.Of(r, host).Lookup(t)
	if !ok || report.Wish != Wanted(t, r).Digest() {
		return schema.ServiceReport{}, false
	}
	return report, true
}

// StateOn returns the state of the service on the designated primary, with its cause. The service counts as starting
// until that member has answered the present keys and its designation.
func StateOn(t symlinktree.Reader, r symlinktree.Resource, primary string) (state schema.ServiceState, cause string) {
	report, ok := Answer(t, r, primary)
	if ok && report.Designation >= schema.Primary.Of(r).Read(t).Stamp {
		return report.State, report.Problem
	}
	if why := WhyUnfit(t, r, primary); !ok && why != "" {
		return schema.ServiceFailed, why
	}
	return schema.ServiceStarting, ""
}
