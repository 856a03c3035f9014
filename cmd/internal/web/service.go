package web

import (
	"maps"
	"slices"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/redact"
)

// The metrics of a resource with a service.
var (
	serviceRunning   = gauge("service_running", "Whether the application runs on the designated primary.", "resource")
	serviceNotReady  = gauge("service_not_ready", "Whether the application has been started, and has failed its health check for 30 seconds.", "resource")
	serviceUnfit     = gauge("service_unfit_members", "Members that could not start the application.", "resource")
	serviceUnchecked = gauge("service_unchecked_members", "Members that cannot run the health check of the application.", "resource")
)

func (o out) service(res string, r *status.ServiceReport) {
	if r == nil {
		return
	}
	o.putBool(serviceRunning, r.Runs(), res)
	o.putBool(serviceNotReady, r.NotReady, res)
	o.put(serviceUnfit, float64(len(r.Unfit)), res)
}

func (o out) healthCheck(res string, r *status.HealthCheckReport) {
	if r != nil {
		o.put(serviceUnchecked, float64(len(r.Unchecked)), res)
	}
}

// serviceTable tells where each application runs.
func serviceTable(sum *status.Summary) *table {
	t := newTable("Services", "Resource", "State", "Node", "Address", "Mounts and units", "Cannot start on")
	for _, r := range sum.Resources {
		s := r.Service
		if s == nil {
			continue
		}
		var node cell
		if s.Host != "" {
			node = nodeCell(sum, s.Host)
		}
		parts := strings.Join(slices.Concat(s.Mounts, s.Units), ", ")
		unfit := strings.Join(slices.Sorted(maps.Keys(s.Unfit)), ", ")
		t.add(rowOf(r.Resource, serviceBadge(s)), cell{Text: s.State, Note: redact.Public(s.Cause)}, node, plain(s.Address), plain(parts), plain(unfit))
	}
	return t
}

func serviceBadge(s *status.ServiceReport) badge {
	switch {
	case s.State == "failed", s.State == "stuck", s.NotReady:
		return critical
	case !s.Runs(), len(s.Unfit) > 0:
		return warning
	}
	return fine
}
