package status

import (
	"cmp"
	"strings"

	"mars/cluster/model/failover"
	"mars/cluster/model/service"
	"mars/cluster/model/trust"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

// serviceConditions is the part of Conditions about the application of a resource.
var serviceConditions table

// The conditions of serviceConditions.
var (
	condServiceFailed = serviceConditions.add("service-failed", Critical, "", "the service has failed on {member}: {cause}",
		"the application is down. Remove the cause first. "+
			"The action then starts it again, or moves it if you run the action on another member",
		"marsadm primary {res}", "{member}", NotServed)
	condServiceStuck = serviceConditions.add("service-stuck", Critical, "", "the service cannot be stopped on {member}: {cause}",
		"a handover cannot start it elsewhere. Remove the cause, or reboot that node; marsd keeps trying. "+
			"Watch for {member} to close its device",
		"marsadm view --watch {res}", "{member}")
	condServiceNotReady = serviceConditions.add("service-not-ready", Critical, "",
		"the service is not ready on {member}: {cause}",
		"clients cannot use the application, and marsd waits so as not to interrupt a crash recovery. Look into the "+
			"log of the application, and restart its unit if it makes no progress. "+
			"The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}", NotServed)
	condServiceStarting = serviceConditions.add("service-starting", Warning, "",
		"the service does not run on {member} yet: {cause}",
		"clients cannot use the application. Watch for the device to be opened; marsadm why {res} shows when the "+
			"service runs",
		"marsadm view --watch {res}", "{member}", NotServed)
	condServicePaused = serviceConditions.add("service-paused", Warning, "", "the service waits on {member}: {cause}",
		"clients cannot use the application. If a package is being upgraded, let that finish, because it starts the "+
			"unit again. The action ends the wait",
		"marsadm primary {res}", "{member}")
	condServiceUnhealthy = serviceConditions.add("service-unhealthy", Warning, "",
		"the service fails a health test on {member}: {cause}",
		"clients may be unable to use the application. If the fault lasts, marsd restarts or moves the service, unless "+
			"the application is only not ready. "+
			"The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}", NotServed)
	condServiceFull = serviceConditions.add("service-full", Warning, "", "the file system {cause} on {member} is full",
		"writes of the application can fail, and a failover would not help. Delete files, or raise the size of the "+
			"volume; marsd then starts a failed service again. "+
			"The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}")
	condServiceUnfit = serviceConditions.add("service-unfit", Warning, "",
		"{member} would not be able to start the service: {cause}",
		"the application cannot fail over to {member}. Remove the cause, and reload marsd if you change one of its "+
			"settings. The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}")
	condServiceNotInstalled = serviceConditions.add("service-not-installed", Info, "",
		"{member} would not be able to start the service: {cause}",
		"the data is replicated, but install the units there before you move the resource to {member}",
		"", "")
	condServiceCannotRestart = serviceConditions.add("service-cannot-restart", Warning, "",
		"the service keeps running on {member}, but would not be able to start again: {cause}",
		"changes to its settings have no effect, and the application stays down there after its next stop. "+
			"Correct the settings, or remove the cause. The action shows only the replication; marsadm why {res} shows "+
			"when the cause is gone",
		"marsadm view --watch {res}", "{member}")
	condServiceFailedBefore = serviceConditions.add("service-failed-before", Warning, "",
		"the last start of the service on {member} has failed: {cause}",
		"it can fail there again after a failover. Remove the cause first; the action moves the application there",
		"marsadm primary {res}", "{member}")
	condServiceFilesystem = serviceConditions.add("service-filesystem", Warning, "",
		"{member} cannot use all space of a volume: {cause}",
		"the service runs without that space. Remove the cause; marsd checks again each minute. "+
			"The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}")
	condServiceCheckMissing = serviceConditions.add("service-check-missing", Warning, "",
		"{member} cannot run the health check {name}: {cause}",
		"the service can run there, but marsd would not notice if the application hangs. Remove the cause, or correct "+
			"the name of the check. The action shows only the replication; marsadm why {res} shows when the cause is gone",
		"marsadm view --watch {res}", "{member}")
	condServiceDormant = serviceConditions.add("service-dormant", Info, "", "no member allows the service",
		"marsd formats, mounts and starts nothing. "+
			"To change that, run marsadm setup --allow-services {words} on each member, the primary first", "", "")
	condServiceHeldArchive = serviceConditions.add("service-held-archive", Warning, "",
		"the service is held back, because the backup target {name} has an archive of a resource with this name",
		"nothing is formatted or started. The action restores the data. "+
			"To begin with an empty volume instead: marsadm start-service {res}",
		"{command}", "{on}")
	condServiceHeldRestored = serviceConditions.add("service-held-restored", Warning, "",
		"the units and the virtual IP have been held back since the restore",
		"clients cannot use the application. Before the action, make sure that the original does not run",
		"marsadm start-service {res}", "{on}")
)

// IsAboutService reports whether a condition is about the application of a resource.
func IsAboutService(name string) bool {
	return serviceConditions.has(name)
}

// findService reports an application that is down, and the members that could not run it. r can be nil.
func findService(x *finder, r *ServiceReport) {
	findStuckService(x) // it can outlast its keys
	if r == nil {
		return
	}
	spec := service.Wanted(x.Tree, x.Res)
	if r.is(serviceDormant) {
		x.Add(condServiceDormant, "", "words", strings.Join(spec.AllowanceWords(x.Res), ","))
		if spec.HasOnlyVolumes() { // the administrator can mount them, so nothing has to be down
			return
		}
	}
	if spec.IsHeld() {
		held := condServiceHeldArchive
		if spec.Hold.Reason == schema.HoldRestored {
			held = condServiceHeldRestored
		}
		x.Add(held, schema.ServiceHeld.Of(x.Res).Path,
			"name", spec.Hold.Target, "command", RestoreCommandFor(spec.Hold), "on", x.OrderingHost(x.Host, x.Members))
	}
	add := func(condition *Condition, member, cause string) {
		f := x.Add(condition, schema.Service.Of(x.Res, member).Path, "member", member, "cause", cause)
		f.Effect += allowanceAdvice(x, member, r.Unfit[member])
	}
	onPrimary, _ := service.Answer(x.Tree, x.Res, r.Host)
	if onPrimary.Full != "" && !x.Silent(r.Host) {
		add(condServiceFull, r.Host, onPrimary.Full)
	}
	switch {
	case r.is(schema.ServiceFailed):
		add(condServiceFailed, r.Host, r.Cause)
	case r.is(schema.ServiceStarting) && onPrimary.Paused && r.Cause != "":
		add(condServicePaused, r.Host, r.Cause)
	case r.NotReady:
		add(condServiceNotReady, r.Host, r.Cause)
	case r.is(serviceUnhealthy):
		add(condServiceUnhealthy, r.Host, r.Cause)
	case r.is(schema.ServiceStarting) && spec.Exists() && x.is(schema.DeviceOn, r.Host):
		add(condServiceStarting, r.Host, cmp.Or(r.Cause, "it is starting"))
	case r.Runs() && r.Cause != "":
		add(condServiceFilesystem, r.Host, r.Cause)
	}
	findMissingChecks(x, r, spec.CheckInForce().Name)
	// Templates are installed node by node, so a replica that only keeps the data can lack them on purpose.
	movesOnlyByHand := !spec.Exists() && !failover.IsAutomatic(x.Tree, x.Res)
	for _, m := range x.Members {
		report, _ := service.Answer(x.Tree, x.Res, m)
		switch {
		case x.Silent(m), trust.IsBackup(x.Tree, m), m == r.Host && r.is(schema.ServiceFailed):
		case r.Unfit[m] != "" && m == r.Host && report.State == schema.ServiceRunning:
			add(condServiceCannotRestart, m, r.Unfit[m])
		case r.Unfit[m] != "" && m != r.Host && movesOnlyByHand:
			add(condServiceNotInstalled, m, r.Unfit[m])
		case r.Unfit[m] != "":
			add(condServiceUnfit, m, r.Unfit[m])
		case report.Failure != "" && m != r.Host:
			add(condServiceFailedBefore, m, report.Failure)
		}
	}
}

// allowanceAdvice returns a further sentence if members are unfit because of their allowance, and otherwise "". It is
// no action, because a typing error in the keys has the same effect.
func allowanceAdvice(x *finder, members, unfit string) string {
	words := service.Wanted(x.Tree, x.Res).LackingWords(x.Res, unfit)
	if len(words) == 0 {
		return ""
	}
	return ". If the settings of the service are right, run on " + members + ": marsadm setup --allow-services " + input.ShellWord(strings.Join(words, ","))
}

func findStuckService(x *finder) {
	for _, m := range x.Members {
		report := schema.Service.Of(x.Res, m).Get(x.Tree)
		if report.State == schema.ServiceStuck && !x.Silent(m) {
			x.Add(condServiceStuck, schema.Service.Of(x.Res, m).Path, "member", m, "cause", report.Problem)
		}
	}
}
