package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"mars/cluster/model/desired"
	"mars/cluster/model/message"
	"mars/cluster/model/service"
	"mars/cluster/model/setting"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// service judges a key of the service, for all volumes. The members report on these keys together.
func (j judge) service(k *desired.Key) setting.Judgment {
	if j.Service == nil || !hasServiceKey(service.Declared(j.Tree, j.Res), k) {
		return met
	}
	if !service.Wanted(j.Tree, j.Res).Exists() {
		return setting.Blocked("the setting has no effect while the resource has units from templates")
	}
	if f := j.found(condServiceDormant); f != nil {
		return setting.Blocked(f.Problem + ", so " + f.Effect)
	}
	if f := j.found(condServiceHeldArchive, condServiceHeldRestored); f != nil {
		return setting.Blocked(f.Problem)
	}
	if f := j.found(condServiceUnfit, condServiceCannotRestart); f != nil {
		return setting.Blocked(cmp.Or(j.serviceObstacles(), f.Problem))
	}
	switch r := j.Service; {
	case r.is(schema.ServiceStarting), r.is(schema.ServiceStopping): // a restart begins with a stop
		return setting.Pending(r.String())
	case r.is(schema.ServiceFailed) && j.Failover == nil: // otherwise a standby tries it
		return setting.Blocked(j.serviceObstacles())
	case r.is(schema.ServiceFailed):
		return setting.Failing(j.serviceObstacles())
	case !r.Runs():
		return setting.Failing(r.String())
	}
	if unchecked := uncheckedMembers(j.finder); len(unchecked) > 0 {
		return setting.Pending(unchecked[0] + " has not checked whether it could run the service")
	}
	if k == desired.HealthCheck {
		return j.unless(condServiceCheckMissing)
	}
	if k == desired.Filesystem {
		return j.filesystems()
	}
	return met
}

// filesystems judges whether the file systems of a running service have the sizes of their volumes.
func (j judge) filesystems() setting.Judgment {
	primary := j.Service.Host
	if verdict := j.unless(condServiceFilesystem); verdict != met || !service.AwaitsGrowth(j.Tree, j.Res, primary) {
		return verdict
	}
	// An old ublk driver cannot resize its device, and marsd says so in this message.
	if fault := schema.Message.Of(j.Res, primary, message.KeyBlockDevice).Get(j.Tree).Text; fault != "" {
		return setting.Failing(fault)
	}
	return setting.Pending(primary + " has not enlarged the file system to the size of its volume yet")
}

// serviceObstacles names the failure of the primary and all unfit members, with each cause once.
func (j judge) serviceObstacles() string {
	r := j.Service
	var parts []string
	if r.is(schema.ServiceFailed) && (r.Unfit[r.Host] == "" || r.Unfit[r.Host] != r.Cause) {
		parts = append(parts, r.String())
	}
	for _, cause := range slices.Compact(slices.Sorted(maps.Values(r.Unfit))) {
		members := strings.Join(lists.Filter(j.Members, func(m string) bool { return r.Unfit[m] == cause }), ", ")
		parts = append(parts, members+" cannot run the service with these settings: "+cause+allowanceAdvice(j.finder, members, cause))
	}
	return strings.Join(parts, "; ")
}

// uncheckedMembers returns the running members that have yet to report on the present keys.
func uncheckedMembers(x *finder) []string {
	if !service.Follows(x.Tree, x.Res) {
		return nil
	}
	return lists.Filter(x.Members, func(m string) bool {
		_, answered := service.Answer(x.Tree, x.Res, m)
		answered = answered && service.HasLookedForCheck(x.Tree, x.Res, m)
		return !answered && !x.Silent(m) && !trust.IsBackup(x.Tree, m)
	})
}

func hasServiceKey(w service.Spec, k *desired.Key) bool {
	switch k {
	case desired.Filesystem:
		return slices.ContainsFunc(w.Volumes, func(v service.Volume) bool { return v.Filesystem != "" })
	case desired.Mount:
		return slices.ContainsFunc(w.Volumes, func(v service.Volume) bool { return v.Path != "" })
	case desired.Units:
		return len(w.Units) > 0
	case desired.HealthCheck:
		return w.CheckInForce().Name != ""
	}
	return len(w.Addresses) > 0
}
