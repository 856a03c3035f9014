package status

import (
	"cmp"

	"mars/cluster/model/service"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
)

// ServiceReport tells where the application of a resource runs, and which members could not run it.
type ServiceReport struct {
	Host    string            `json:"host"`    // the designated primary; empty if there is none
	State   string            `json:"state"`   // running, unhealthy, starting, stopping, stopped, failed, stuck, held, dormant or unknown
	Cause   string            `json:"cause"`   // of the state; can be empty
	Mounts  []string          `json:"mounts"`  // the mount points
	Units   []string          `json:"units"`   // in the order of their start
	Address string            `json:"address"` // on Host; empty if it has none
	Unfit   map[string]string `json:"unfit"`   // why each of these members could not run it

	// NotReady is set for a starting or unhealthy service whose health check has failed for 30 seconds.
	NotReady bool `json:"not_ready,omitempty"`
}

// The states that a ServiceReport has beside those of schema.ServiceState.
const (
	serviceUnhealthy schema.ServiceState = "unhealthy" // all parts are up, but one fails its health test
	serviceHeld      schema.ServiceState = "held"
	serviceDormant   schema.ServiceState = "dormant"
	serviceUnknown   schema.ServiceState = "unknown"
)

// Service returns nil for a resource that has neither keys nor templates.
func Service(c *Context, members []string) *ServiceReport {
	spec := service.Wanted(c.Tree, c.Resource())
	template := schema.StartUnit.Of(c.Resource()).Get(c.Tree)
	if !spec.Exists() && template == "" {
		return nil
	}
	r := &ServiceReport{Host: c.Designated(), Mounts: []string{}, Units: append([]string{}, spec.Units...), Unfit: map[string]string{}}
	if !spec.Exists() {
		r.Units = []string{template}
	}
	for _, volume := range spec.Volumes {
		if volume.Path != "" {
			r.Mounts = append(r.Mounts, volume.Path)
		}
	}
	if address := spec.On(c.Tree, r.Host).Address; address.IsValid() {
		r.Address = address.Addr().String()
	}
	for _, m := range members {
		why := service.WhyUnfit(c.Tree, c.Resource(), m)
		if m != r.Host {
			why = cmp.Or(why, service.FaultOf(c.Tree, c.Resource(), m))
		}
		if why != "" && !trust.IsBackup(c.Tree, m) && !c.Silent(m) {
			r.Unfit[m] = why
		}
	}
	state, cause := serviceState(c, spec)
	r.State = string(state)
	r.Cause = cause
	if r.is(schema.ServiceStarting) || r.is(serviceUnhealthy) {
		onPrimary, _ := service.Answer(c.Tree, c.Resource(), r.Host)
		r.NotReady = onPrimary.NotReady && cause != ""
	}
	return r
}

func serviceState(c *Context, spec service.Spec) (state schema.ServiceState, cause string) {
	primary := c.Designated()
	_, reports := schema.Service.Of(c.Resource(), primary).Lookup(c.Tree)
	switch {
	case spec.Exists() && service.IsDormant(c.Tree, c.Resource()):
		return serviceDormant, "no member allows it"
	case primary == "":
		return schema.ServiceStopped, "no primary is designated"
	case c.Silent(primary):
		return serviceUnknown, "marsd does not answer"
	case !spec.Exists() && !reports:
		return serviceUnknown, "marsd does not report on it"
	}
	state, cause = service.StateOn(c.Tree, c.Resource(), primary)
	if fault := service.FaultOf(c.Tree, c.Resource(), primary); fault != "" && state == schema.ServiceRunning {
		return serviceUnhealthy, fault
	}
	if spec.IsHeld() && state != schema.ServiceFailed {
		if spec.Hold.Reason == schema.HoldArchive {
			return serviceHeld, "it waits for the restore of its data"
		}
		return serviceHeld, "it waits for marsadm start-service"
	}
	return state, cause
}

// Runs reports whether all parts of the service are up on Host, and pass their health tests.
func (r *ServiceReport) Runs() bool { return r.is(schema.ServiceRunning) }

func (r *ServiceReport) is(state schema.ServiceState) bool { return r.State == string(state) }

// String tells where the service runs, or why it does not.
func (r *ServiceReport) String() string {
	verbs := map[schema.ServiceState]string{
		schema.ServiceRunning: "runs",
		schema.ServiceFailed:  "has failed",
		serviceUnknown:        "has an unknown state",
	}
	text := "the service " + cmp.Or(verbs[schema.ServiceState(r.State)], "is "+r.State)
	if r.Host != "" && !r.is(serviceDormant) {
		text += " on " + r.Host
	}
	if r.Runs() && r.Address != "" && r.Unfit[r.Host] == "" { // else it can have the address of former keys
		text += " at " + r.Address
	}
	if r.Cause != "" {
		text += ": " + r.Cause
	}
	return text
}
