package sim

import (
	"slices"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// pointInTimeDemands are the keys of model.demanded that are no commands.
var pointInTimeDemands = []string{"restore", "offered moment", "kept moment", "expired moment", "pruned moment"}

func notDemanded(names []string, demanded map[string]int) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return demanded[name] > 0 })
}

// TestContractsApply: each precondition accepts a command of an ordinary session.
func TestContractsApply(t *testing.T) {
	testutil.Long(t)
	once(t)
	t.Parallel()
	const session = `a: set-retention r 5s --force;b: set-archive r /server/archive 7d;write r 0 1;note @t;a: mark r m;write r 1 1
b: snapshot r s --at @t;b: clone r k --at s;b: delete-resource k;heal;b: snapshot-delete r s;b: backup r /server/backup
a: log-rotate r;write r 2 1;sleep 8s;b: archive prune /server/backup 2s --force;a: rewind r --to m;heal
b: up r;b: attach r;b: resume-fetch r;b: resume-sync r;b: resume-replay r;a: admit-clients r;a: verify-stop r;a: cron
a: log-delete-all r;a: log-purge-all r;a: resize r 81920;heal;a: add-volume r wal /dev/wal 72K;heal;a: remove-volume r wal;heal
b: invalidate r;heal;a: verify r;heal;b: primary r;heal;a: failover r;heal;a: set-sync-mode r async;heal;c: open-device r;heal
a: set-sync-durable r on;heal;a: set-rehearse r 3s --check app;sleep 8s;heal
b: detach r;heal;b: pause-fetch r;heal;b: pause-sync r;heal;b: pause-replay r;heal;b: set-replay-delay r 3;heal
a: set-resource-traffic-limit r log 16;heal;a: secondary r;a: primary r;heal;c: join-resource r /dev/new;heal
c: down r;c: leave-resource r;heal;b: move r b c;heal;c: evacuate c;heal;a: set-copies r 2;heal
c: drain a;heal;b: failback a;heal;c: set-retention-wish r 1h;a: set-target t /server/archive;a: set-archive-wish r t 7d
a: set-voters a b c;heal;a: set-auto-failover r on --max-loss=2s --min-copies=1`
	s, log := &scenario{seed: 1, nodes: 3, members: 2, steps: strings.Split(strings.ReplaceAll(session, "\n", ";"), ";")}, &record{}
	names := append([]string{"leave-resource"}, pointInTimeDemands...)
	for _, x := range contracts {
		names = append(names, strings.Fields(x.verbs)...)
	}
	r := s.play(t, options{log: log})
	if missing := notDemanded(names, r.stats.demanded); len(missing) > 0 || len(r.found) > 0 {
		t.Errorf("findings %.600v; never demanded: %q\nwhat happened: %s", r.found, missing, log.save("contracts"))
	}
}

// TestSeedsDemandSuccess: drawn scenarios run each long operation in a healthy cluster, and let moments expire.
func TestSeedsDemandSuccess(t *testing.T) {
	once(t)
	testutil.Long(t)
	t.Parallel()
	const maxSeeds = 100
	missing := slices.Concat(longVerbs, pointInTimeDemands)
	for i := uint64(1); i <= maxSeeds && len(missing) > 0; i++ {
		missing = notDemanded(missing, playScenarioSeed(t, scenarioSeeds+i).stats.demanded)
		t.Logf("after %d seeds, not demanded: %q", i, missing)
	}
	if len(missing) > 0 {
		t.Errorf("%d seeds from %d on never demand %q", maxSeeds, scenarioSeeds+1, missing)
	}
}
