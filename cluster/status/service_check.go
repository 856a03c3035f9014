package status

import (
	"mars/cluster/model/service"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
)

// WhyUnchecked returns the members that cannot run the health check, with their reasons; nil if there is none.
func WhyUnchecked(v *View, members []string) (reasons map[string]string) {
	for _, m := range members {
		why := service.WhyUnchecked(v.Tree, v.Res, m)
		if why == "" || trust.IsBackup(v.Tree, m) || v.Silent(m) {
			continue
		}
		if reasons == nil {
			reasons = map[string]string{}
		}
		reasons[m] = why
	}
	return reasons
}

// findMissingChecks leaves out a member that cannot run the service at all.
func findMissingChecks(x *Finder, r *FindingServiceReport, check string) {
	unchecked := WhyUnchecked(x.View, x.Members)
	for _, m := range x.Members {
		if why := unchecked[m]; why != "" && r.Unfit[m] == "" {
			x.Add("service-check-missing", schema.Service.Of(x.Res, m).Path, "member", m, "name", check, "cause", why)
		}
	}
}
