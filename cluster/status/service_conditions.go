package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/failover"
	"mars/cluster/model/service"
	"mars/cluster/model/trust"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

// ServiceConditions is the part of Conditions about the application of a resource.
var ServiceConditions = []Row{
	{"service-failed", FindingCritical, "", "the service has failed on {member}: {cause}",
		"the application is down. Remove the cause first. " +
			"The action then starts it again, or moves it if you run the action on another member",
		"marsadm primary {res}", "{member}"},
	{"service-stuck", FindingCritical, "", "the service cannot be stopped on {member}: {cause}",
		"a handover cannot start it elsewhere. Remove the cause, or reboot that node; marsd keeps trying. " +
			"Watch for {member} to close its device",
		"marsadm view --watch {res}", "{member}"},
	{"service-starting", FindingWarning, "", "the service does not run on {member} yet: {cause}",
		"clients cannot use the application. Watch for the device to be opened; marsadm why {res} shows when the " +
			"service runs",
		"marsadm view --watch {res}", "{member}"},
	{"service-paused", FindingWarning, "", "the service waits on {member}: {cause}",
		"clients cannot use the application. If a package is being upgraded, let that finish, because it starts the " +
			"unit again. The action ends the wait",
		"marsadm primary {res}", "{member}"},
	{"service-unhealthy", FindingWarning, "", "the service fails a health test on {member}: {cause}",
		"clients may be unable to use the application. If the fault lasts, marsd restarts or moves the service. " +
			"The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}"},
	{"service-full", FindingWarning, "", "the file system {cause} on {member} is full",
		"writes of the application can fail, and a failover would not help. Delete files, or raise the size of the " +
			"volume; marsd then starts a failed service again. " +
			"The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}"},
	{"service-unfit", FindingWarning, "", "{member} would not be able to start the service: {cause}",
		"the application cannot fail over to {member}. Remove the cause, and reload marsd if you change one of its " +
			"settings. The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}"},
	{"service-not-installed", FindingInfo, "", "{member} would not be able to start the service: {cause}",
		"the data is replicated, but install the units there before you move the resource to {member}",
		"", ""},
	{"service-cannot-restart", FindingWarning, "",
		"the service keeps running on {member}, but would not be able to start again: {cause}",
		"changes to its settings have no effect, and the application stays down there after its next stop. " +
			"Correct the settings, or remove the cause. The action shows only the replication; marsadm why {res} shows " +
			"when the cause is gone",
		"marsadm view --watch {res}", "{member}"},
	{"service-failed-before", FindingWarning, "", "the last start of the service on {member} has failed: {cause}",
		"it can fail there again after a failover. Remove the cause first; the action moves the application there",
		"marsadm primary {res}", "{member}"},
	{"service-filesystem", FindingWarning, "", "{member} cannot use all space of a volume: {cause}",
		"the service runs without that space. Remove the cause; marsd checks again each minute. " +
			"The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}"},
	{"service-check-missing", FindingWarning, "", "{member} cannot run the health check {name}: {cause}",
		"the service can run there, but marsd would not notice if the application hangs. Remove the cause, or correct " +
			"the name of the check. The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}"},
	{"service-dormant", FindingInfo, "", "no member allows the service",
		"marsd formats, mounts and starts nothing. " +
			"To change that, run marsadm setup --allow-services {words} on each member, the primary first", "", ""},
	{"service-held-archive", FindingWarning, "",
		"the service is held back, because the backup target {name} has an archive of a resource with this name",
		"nothing is formatted or started. The action restores the data. " +
			"To begin with an empty volume instead: marsadm start-service {res}",
		"{command}", "{on}"},
	{"service-held-restored", FindingWarning, "", "the units and the virtual IP have been held back since the restore",
		"clients cannot use the application. Before the action, make sure that the original does not run",
		"marsadm start-service {res}", "{on}"},
}

// IsAboutService reports whether a condition is about the application of a resource.
func IsAboutService(name string) bool {
	return slices.ContainsFunc(ServiceConditions, func(row Row) bool { return row.Name == name })
}

// FindService reports an application that is down, and the members that could not run it. r can be nil.
func FindService(x *Finder, r *FindingServiceReport) {
	findStuckService(x) // it can outlast its keys
	if r == nil {
		return
	}
	spec := service.Wanted(x.Tree, x.Res)
	if r.is(serviceDormant) {
		x.Add("service-dormant", "", "words", strings.Join(spec.AllowanceWords(x.Res), ","))
		if spec.HasOnlyVolumes() { // the administrator can mount them, so nothing has to be down
			return
		}
	}
	if spec.IsHeld() {
		x.Add("service-held-"+string(spec.Hold.Reason), schema.ServiceHeld.Of(x.Res).Path,
			"name", spec.Hold.Target, "command", RestoreCommandFor(spec.Hold), "on", x.OrderingHost(x.Host, x.Members))
	}
	add := func(name, member, cause string) {
		f := x.Add(name, schema.Service.Of(x.Res, member).Path, "member", member, "cause", cause)
		f.Effect += allowanceAdvice(x, member, r.Unfit[member])
	}
	onPrimary, _ := service.Answer(x.Tree, x.Res, r.Host)
	if onPrimary.Full != "" && !x.Silent(r.Host) {
		add("service-full", r.Host, onPrimary.Full)
	}
	switch {
	case r.is(schema.ServiceFailed):
		add("service-failed", r.Host, r.Cause)
	case r.is(schema.ServiceStarting) && onPrimary.Paused && r.Cause != "":
		add("service-paused", r.Host, r.Cause)
	case r.is(serviceUnhealthy):
		add("service-unhealthy", r.Host, r.Cause)
	case r.is(schema.ServiceStarting) && spec.Exists() && x.Is(schema.DeviceOn, r.Host):
		add("service-starting", r.Host, cmp.Or(r.Cause, "it is starting"))
	case r.Runs() && r.Cause != "":
		add("service-filesystem", r.Host, r.Cause)
	}
	findMissingChecks(x, r, spec.CheckInForce().Name)
	// Templates are installed node by node, so a replica that only keeps the data can lack them on purpose.
	movesOnlyByHand := !spec.Exists() && !failover.IsAutomatic(x.Tree, x.Res)
	for _, m := range x.Members {
		report, _ := service.Answer(x.Tree, x.Res, m)
		switch {
		case x.Silent(m), trust.IsBackup(x.Tree, m), m == r.Host && r.is(schema.ServiceFailed):
		case r.Unfit[m] != "" && m == r.Host && report.State == schema.ServiceRunning:
			add("service-cannot-restart", m, r.Unfit[m])
		case r.Unfit[m] != "" && m != r.Host && movesOnlyByHand:
			add("service-not-installed", m, r.Unfit[m])
		case r.Unfit[m] != "":
			add("service-unfit", m, r.Unfit[m])
		case report.Failure != "" && m != r.Host:
			add("service-failed-before", m, report.Failure)
		}
	}
}

// allowanceAdvice returns a further sentence if members are unfit because of their allowance, and otherwise "". It is
// no action, because a typing error in the keys has the same effect.
func allowanceAdvice(x *Finder, members, unfit string) string {
	words := service.Wanted(x.Tree, x.Res).LackingWords(x.Res, unfit)
	if len(words) == 0 {
		return ""
	}
	return ". If the settings of the service are right, run on " + members + ": marsadm setup --allow-services " + input.ShellWord(strings.Join(words, ","))
}

func findStuckService(x *Finder) {
	for _, m := range x.Members {
		report := schema.Service.Of(x.Res, m).Get(x.Tree)
		if report.State == schema.ServiceStuck && !x.Silent(m) {
			x.Add("service-stuck", schema.Service.Of(x.Res, m).Path, "member", m, "cause", report.Problem)
		}
	}
}
