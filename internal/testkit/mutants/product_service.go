package mutants

// serviceMutants are mistakes in how a service follows the role.
var serviceMutants = []Mutant{
	// A service that could not be stopped counts as stopped.
	{Name: "failed-stop-ignored",
		In:  "plan.servicePlanner.followKeys",
		New: "if p.Failure.Step == StepStop { p.AnyUp, p.StartRecorded = false, false }"},
	// A command does not wait for the service on the new primary.
	{Name: "failed-start-ignored", In: "ops.awaitService", Old: "|| incomplete || s.NoWait", New: "OLD || true"},
	// A node that has lost the role without a handover does not stop its service.
	{Name: "deposed-keeps-service",
		In: "plan.servicePlanner.stopIn", Old: "force := p.hasLostRole()", New: "OLD; if force { return }"},
	// The address of a service outlasts the lease.
	{Name: "address-never-expires", In: "services.addressKeeper.follow", Old: "if !rules.NeedsLease", New: "OLD || true"},
	// The beacons stop announcing a restart while the address has its lifetime.
	{Name: "restart-ends-early", In: "services.Part.begin", New: "p.EndRestart()"},
	// A failed service moves to a standby on which it has failed before.
	{Name: "service-circles", In: "plan.servicePlanner.mayTry", Old: `report.Failure != ""`, New: "OLD && false"},
	// The units start before the node has the address.
	{Name: "units-before-address", In: "services.Part.start", Old: "if t.Wish.Address.IsValid()", New: "OLD && false"},
	// A health test counts at its first failure.
	{Name: "brief-fault-counts",
		In: "services.faultTimer.fault", Old: "!f.since.IsZero() && f.lasted >= after", New: `OLD || f.text != ""`},
	// A service counts as healthy while its parts are up.
	{Name: "health-ignored", In: "services.health.assess", New: "return result"},
	// An application that is not ready counts as dead.
	{Name: "not-ready-is-dead", In: "services.monitor.note", Old: "v.excused || v.notReady", New: "v.excused"},
	// A health check that keeps failing is only a warning.
	{Name: "outage-stays-warning", In: "plan.servicePlanner.beginReport", Old: "p.Health.NotReady", New: "OLD && false"},
	// marsd waits for ever for the first success after a restart.
	{Name: "restart-has-no-limit", In: "services.health.checkFault", Old: "h.restarted", New: "OLD && false"},
	// A service moves to a standby that fails a health test.
	{Name: "faulty-member-chosen", In: "plan.servicePlanner.mayTry", Old: `report.Fault != ""`, New: "OLD && false"},
}
