package sim

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// serviceSeeds is the first seed with a service. The range ends at absenceSeeds.
const serviceSeeds = 250_000_000

func (s *scenario) drawsService() bool { return s.seed >= serviceSeeds && s.seed < absenceSeeds }

// TestScenariosOfServices plays scenarios with a service that fails to start and to stop. The short tier plays only files.
func TestScenariosOfServices(t *testing.T) {
	nth := func(n uint64) uint64 { return serviceSeeds + n%(absenceSeeds-serviceSeeds) }
	family{seed: nth, fixed: 6, onlyFixed: true}.test(t)
}

// TestServiceAdvice causes each condition of a service, and follows its advice. That of service-held-archive needs a lost
// cluster, so TestAdviceAfterLoss of e2e/advice follows it.
func TestServiceAdvice(t *testing.T) {
	testutil.Long(t)
	const opening = "must a: set-mount r /srv/r;must a: set-units r app;service on a;"
	hold := func(value string) string {
		return "must a: set-link --force " + value + " " + root + "/resource-r/defaults/service-hold"
	}
	for condition, cause := range map[string]string{
		"service-failed":         "service fault dies a",
		"service-stuck":          "service fault stop a;a: secondary r --no-wait",
		"service-starting":       "start b: primary r",
		"service-paused":         "service fault stopped a",
		"service-unhealthy":      "service fault filesystem a",
		"service-not-ready":      setHealthCheck + ";service fault not-ready a",
		"service-full":           "service fault full a",
		"service-check-missing":  setHealthCheck + ";service fault no-check b",
		"service-unfit":          "service fault lacks b",
		"service-cannot-restart": "service fault lacks a",
		"service-failed-before":  "service fault start b;refuse b: primary r",
		"service-filesystem":     "service fault grow a",
		"service-held-restored":  hold(`{"reason":"restored"}`),
	} {
		t.Run(condition, func(t *testing.T) {
			once(t)
			t.Parallel()
			steps := strings.Split(opening+cause+";service advice a "+condition, ";")
			s := &scenario{seed: serviceSeeds, nodes: 2, members: 2, steps: steps}
			if r := s.play(t, options{}); len(r.found) > 0 {
				t.Errorf("%.1200v", r.found[0])
			}
		})
	}
}

const setHealthCheck = "must a: set-health-check r app --every 1s --check-timeout 1s --restart-timeout 20s"

// serviceOpening declares the service. A mount keeps the device open, so it is left out where other nodes open that.
func (d drawer) serviceOpening() string {
	steps := []string{"must a: set-units r app", "must a: set-address r 192.0.2.10/24"}
	if !d.scenario.drawsAttachments() && d.rng.IntN(3) > 0 {
		steps = append(steps, "must a: set-mount r /srv/r")
	}
	if d.rng.IntN(2) > 0 {
		steps = append(steps, setHealthCheck)
	}
	steps = append(steps, "service on a")
	d.scenario.length += len(steps)
	return joinSteps(steps...) + "\n"
}

// serviceSteps lets the service fail around a change of the role, or changes its keys.
func (d drawer) serviceSteps() string {
	primary := d.primary().name
	all := strings.Join(names[:len(d.w.nodes)], ",")
	d.scenario.length += 2
	switch d.rng.IntN(13) {
	case 0:
		return d.member() + ": " + d.pick("set-units r "+d.unique("app"), fmt.Sprintf("set-address r 192.0.2.%d/24", 10+d.rng.IntN(3)))
	case 1:
		return joinSteps("heal", "service fault dies "+d.pick(primary, all), "service rests", "heal")
	case 2, 3, 4:
		return joinSteps("service fault stop "+primary, d.roleChange(), d.pick("", "mend\nsleep 8s"), "heal")
	case 5, 6:
		fault := "service fault " + d.pick("start", "dies", "lacks") + " " + d.pick(d.secondary(), all)
		return joinSteps(fault, d.pick("", "sleep 4s"), d.roleChange(), "heal")
	case 7:
		return joinSteps("heal", "service brief "+d.pick(healthFaults...))
	case 8, 9, 10:
		return joinSteps("heal", "service fault "+d.pick(healthFaults...)+" "+d.pick(primary, primary, d.secondary(), all), "service rests", "heal")
	case 11:
		fault := "service fault " + d.pick(healthFaults...) + " " + d.pick(primary, d.secondary(), all)
		return joinSteps(fault, d.pick("", "sleep 4s", "sleep 9s"), d.roleChange(), "heal")
	}
	return d.roleChange()
}

// roleChange draws steps in which the service has to stop on the primary.
func (d drawer) roleChange() string {
	primary := d.primary().name
	return d.pick(
		d.vary(drawPrimary(d)),
		d.vary(d.secondary()+": failover r"),
		d.vary(drawRewind(d)),
		joinSteps(d.vary(d.drain(primary)), d.failback(primary)),
		joinSteps(d.pick("isolate ", "kill ", "power-off ", "service shutdown ")+primary, "sleep 8s", d.secondary()+": failover r", "mend"),
	)
}
