package plan

import (
	"maps"
	"testing"
)

func TestRecoveryHearsMembers(t *testing.T) {
	const recovers = "recover up to log-000000002-b,50 force=false"
	first := version(1, "a", 100, "")
	tree := map[string]string{"primary": "b", "actual-a/is-primary": "0", "replay-b": "log-000000002-b,10,0",
		"version-000000002-b": version(2, "b", 50, first)}
	longerCopy := maps.Clone(tree)
	longerCopy["version-000000002-a"] = version(2, "b", 70, first)
	emptyLog := map[string]string{"primary": "b", "actual-a/is-primary": "0", "replay-b": "log-000000002-b,0,0",
		"version-000000002-b": version(2, "b", 0, first)}
	fetchedCopy := maps.Clone(emptyLog)
	fetchedCopy["actual-a/fetched"] = "log-000000002-b,70"
	lostLog := maps.Clone(fetchedCopy)
	lostLog["replay-b"] = "log-000000001-a,100,0"
	found := func(scan OwnLogFacts) func(*Facts) {
		return func(f *Facts) {
			own(f)
			f.OwnLog = &scan
			f.Recovered = scan.Provisional
		}
	}
	unscanned := found(OwnLogFacts{})
	intact := found(OwnLogFacts{Provisional: true})
	torn := found(OwnLogFacts{Torn: true})
	tornForLong := found(OwnLogFacts{Torn: true, TornForLong: true})
	unheard := func(f *Facts) { f.Heard = false }
	inUse := func(f *Facts) { f.Held, f.HeldInUse = true, true }
	recovered := func(f *Facts) { f.Recovered = true }
	emptyFile := func(f *Facts) { f.Ingested, f.Logs[len(f.Logs)-1].Size = 0, 0 }
	runRows(t, []row{
		{"heard", tree, unscanned, recovers},
		{"unheard", tree, all(unscanned, unheard), "scan logs"},
		{"unheard, for another program", tree, all(own, unheard), recovers},
		{"unheard and damaged", tree, all(unscanned, damaged, unheard), "say:err-replay-stop; scan logs"},
		{"intact", tree, intact, "start logging log-000000003-b"},
		{"intact and in use", tree, all(intact, unheard, inUse), "start logging log-000000003-b"},
		{"intact, but short", longerCopy, intact, "recover up to log-000000002-b,70 force=false"},
		{"short after a forced recovery", longerCopy, all(unscanned, recovered), "start logging log-000000003-b"},
		{"torn", tree, all(torn, unheard), "say:inf-primary"},
		{"torn for long", tree, all(tornForLong, unheard), "say:inf-primary"},
		{"torn and in use", tree, all(torn, unheard, inUse), "say:inf-primary"},
		{"torn for long and in use", tree, all(tornForLong, unheard, inUse), recovers},
		{"empty", emptyLog, all(unscanned, emptyFile), "start logging log-000000002-b"},
		{"empty, and a member has fetched more", fetchedCopy, all(unscanned, emptyFile), "recover up to log-000000002-b,70 force=false"},
		{"missing and in use, and a member has fetched it", lostLog, all(idle, inUse), "say:err-replay-stop"},
		{"torn and heard", tree, torn, recovers},
		{"torn, and a member has more", longerCopy, torn, "recover up to log-000000002-b,70 force=false"},
	})
}
