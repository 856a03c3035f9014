package rules

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file has the checks for a service that the keys declare.

// HasApplication reports whether templates or keys start an application on the primary.
func HasApplication(t symlinktree.Reader, r symlinktree.Resource) bool {
	return TemplatesMove(t, r) || service.Follows(t, r)
}

// checkService refuses a host that could not run the service.
func checkService(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if !member.Read(t, r, host).Has(member.ServiceUnfit) {
		return nil
	}
	why := service.WhyUnfit(t, r, host)
	return refusal.New("remove the cause, or choose another member", "%s cannot run the service: %s", host, why)
}

// CheckServiceCanFollow refuses a handover after which the service could not run, although it can run on old. A service
// that is running there counts, even if no member could start it with its present keys.
func CheckServiceCanFollow(t symlinktree.Reader, r symlinktree.Resource, old, host string) error {
	if old == "" || old == host {
		return nil
	}
	report, _ := service.Answer(t, r, old)
	if report.State != schema.ServiceRunning && checkService(t, r, old) != nil {
		return nil
	}
	if strings.Contains(report.Unfit, service.OptionsRefused) {
		return refusal.New("correct the options of the mount first", "no member could start the service: %s", report.Unfit)
	}
	if err := checkService(t, r, host); err != nil {
		return err
	}
	fault := service.FaultOf(t, r, host)
	sharesFault := report.State == schema.ServiceFailed && report.Fault != ""
	if fault == "" || sharesFault {
		return nil
	}
	return refusal.New("remove the cause, or choose another member", "%s cannot run the service: %s", host, fault)
}

// CheckServiceReachable refuses a handover from a node whose service has outlasted its marsd.
func CheckServiceReachable(t symlinktree.Reader, r symlinktree.Resource, old string, dead []string) error {
	if !slices.Contains(dead, old) || !service.IsActive(t, r, old) {
		return nil
	}
	return refusal.InUse.New(fmt.Sprintf("start marsd there; or, if that machine is off: marsadm failover %s", r),
		"the service can still run on %s, whose marsd does not answer", old)
}

// CheckServiceRuns refuses unless the service runs on the designated primary.
func CheckServiceRuns(t symlinktree.Reader, r symlinktree.Resource) error {
	primary := schema.Primary.Of(r).Get(t)
	hint := fmt.Sprintf("marsadm why %s", r)
	switch state, cause := service.StateOn(t, r, primary); {
	case state == schema.ServiceRunning:
		return nil
	case state == schema.ServiceFailed:
		return refusal.New(hint, "the service has failed on %s: %s", primary, cause)
	case cause != "":
		return refusal.New(hint, "the service does not run on %s: %s", primary, cause)
	}
	return refusal.New(hint, "the service does not run on %s yet", primary)
}
