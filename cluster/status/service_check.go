package status

import (
	"mars/cluster/model/service"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
)

// whyUnchecked returns the members that cannot run the health check, with their reasons; nil if there is none.
func whyUnchecked(c *Context, members []string) (reasons map[string]string) {
	for _, m := range members {
		why := service.WhyUnchecked(c.Tree, c.Resource(), m)
		if why == "" || trust.IsBackup(c.Tree, m) || c.Silent(m) {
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
func findMissingChecks(x *finder, r *ServiceReport, check string) {
	unchecked := whyUnchecked(x.Context, x.Members)
	for _, m := range x.Members {
		if why := unchecked[m]; why != "" && r.Unfit[m] == "" {
			x.Add(condServiceCheckMissing, schema.Service.Of(x.Res, m).Path, "member", m, "name", check, "cause", why)
		}
	}
}
