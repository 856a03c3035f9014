package overlay

import "path"

// serviceMutants are mistakes in how a service follows the role.
var serviceMutants = []Mutant{
	{"failed-stop-ignored", "a service that could not be stopped counts as stopped"},
	{"failed-start-ignored", "a command does not wait for the service on the new primary"},
	{"deposed-keeps-service", "a node that has lost the role without a handover does not stop its service"},
	{"address-never-expires", "the address of a service outlasts the lease"},
	{"restart-ends-early", "the beacons stop announcing a restart while the address has its lifetime"},
	{"service-circles", "a failed service moves to a standby on which it has failed before"},
	{"units-before-address", "the units start before the node has the address"},
	{"brief-fault-counts", "a health test counts at its first failure"},
	{"health-ignored", "a service counts as healthy while its parts are up"},
	{"faulty-member-chosen", "a service moves to a standby that fails a health test"},
}

func servicePatches() (list []Patch) {
	const (
		plan    = "cluster/internal/planning/serviceplan/"
		daemon  = "cluster/internal/daemon/services/"
		command = "cluster/internal/command/ops/roleops/"
	)
	for _, dir := range []string{plan, daemon, command} {
		list = append(list, Patch{File: dir + "service_mutants.go",
			New: "package " + path.Base(dir) + `; import "os"; var serviceMutant = os.Getenv("MARS_MUTANT")`})
	}
	add := func(file, old, code string) Patch { return Patch{File: file, Old: old, New: old + code} }
	return append(list,
		add(plan+"plan.go", "func (p *planner) followKeys() {",
			`if serviceMutant == "failed-stop-ignored" && p.Failure.Step == planning.StepStop { p.AnyUp, p.StartRecorded = false, false }`),
		add(command+"service.go", "|| incomplete || s.NoWait", ` || serviceMutant == "failed-start-ignored"`),
		add(plan+"stop.go", "force := p.hasLostRole()", `; if force && serviceMutant == "deposed-keeps-service" { return }`),
		add(daemon+"address.go", "if !rules.NeedsLease", ` || serviceMutant == "address-never-expires"`),
		add(daemon+"part.go", "func (p *Part) begin() {", `if serviceMutant == "restart-ends-early" { p.EndRestart() }`),
		add(plan+"standby.go", `report.Failure != ""`, ` && serviceMutant != "service-circles"`),
		add(daemon+"steps.go", "if t.Wish.Address.IsValid()", ` && serviceMutant != "units-before-address"`),
		add(daemon+"monitor.go", "!f.since.IsZero() && f.lasted >= after", ` || (f.text != "" && serviceMutant == "brief-fault-counts")`),
		add(daemon+"health.go", "(result planning.ServiceHealth) {", `if serviceMutant == "health-ignored" { return result }`),
		add(plan+"standby.go", `report.Fault != ""`, ` && serviceMutant != "faulty-member-chosen"`),
	)
}
