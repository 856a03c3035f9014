package main

import (
	"slices"
	"time"

	"mars/internal/testkit/testutil"
)

// parts is the table of all parts. Within a tier they start in this order, so long ones come first.
var parts = slices.Concat(inTier(testutil.TierShort, shortParts), inTier(testutil.TierAll, longParts), inTier(testutil.TierSoak, soakParts))

func inTier(tier testutil.Tier, list []part) []part {
	list = slices.Clone(list)
	for i := range list {
		list[i].tier = tier
	}
	return list
}

const (
	sim     = "cluster/sim"
	adm     = "cmd/marsadm/cli"
	forward = "cluster/daemon/forward"
	linter  = "internal/testkit/lint"
	minute  = time.Minute
	second  = time.Second
)

var (
	// special has the tests that only parts of their own run.
	special = slices.Concat(e2ePackages(), []string{"e2e/kubernetes", "vmtest", sim, "device/sweep", linter})

	// concurrent has the tests in which many goroutines share state. make test runs them with the race detector.
	concurrent = []string{
		"device/nbd", "logfile", "symlinktree", "cluster/daemon/peers", "device/internal/request", "device/internal/writeback",
		"internal/sys/window", "internal/storage/logtail",
		"transport:TestLog*", "transport:TestTree*", "transport:TestLimits*", "transport:TestServerRestart", "transport:TestClose",
		"device:TestConcurrentUse", "device:TestModel", "device:TestHotSectorsAreLinearizable", "device:TestReplayAsRecordsArrive",
		"device:TestSyncWhileReplaying", "device:TestFlushWhileLoggingStops", "device:TestSnapshotsUnderLoad", "device:TestConfirm*",
		"device:TestChecksumsUnderConcurrentUse", "internal/storage/blocksums:TestConcurrentUse",
		"device:TestDirect", "device:TestFreezePrimary", "device:TestRewriteHotRange", "device:TestReshape", "device:TestCloseReleasesWriters",
		forward + "/model_*", forward + "/client_*", "transport:TestDevice*",
		"cluster:TestLifeByLinks", "cluster:TestAbandonUnderLoad", "cluster:TestSyncModes", "cluster:TestSnapshotLife",
	}

	// concurrentFeatures adds to concurrent in make test-all. make soak runs all other tests with the race detector.
	concurrentFeatures = []string{
		"device:TestSyncOverWAN", "device:TestSyncFlushError",
		"transport:TestGossip*", "internal/storage/snapshot:TestReadersDuringSavesAndMerges",
		"cluster:TestSplitBrainByLinks", "cluster:TestResizeByLinks", "cluster:TestBlockDeviceHandover", "cluster:TestSlowStart",
		"cluster:TestEmergencyByFullLog", "cluster:TestRewind", "cluster:TestVerifyVolumes",
		"cluster:TestVolumeIsAddedInUse", "cluster:TestMergeByLinks", "cluster:TestDamagedCopyIsRepaired",
		"cluster:TestArchiveAtStop", "cluster:TestArchiveOfWrongCopy", "cluster:TestFillClone", "cluster:TestRepairByLog",
		"cluster/daemon/fetch", "cluster/daemon/resync", "cluster/daemon/export", "device/kernel",
		"cluster/model/pool", "cluster/controller",
		"cluster/controller/poolstore",
		"cluster/daemon/raftstore:TestRandomFaults",
		sim + ":TestSnapshots", sim + ":TestLiveHandoverFaults",
	}

	seeds = []string{sim + ":TestSim", sim + ":TestRounds", sim + ":TestVolumes", sim + ":TestScenarios", sim + ":TestScenariosOfLife",
		sim + ":TestScenariosOfDisks", sim + ":TestScenariosOfAutoFailover", sim + ":TestScenariosOfCluster",
		sim + ":TestScenariosOfStrain", sim + ":TestScenariosOfAbsence", sim + ":TestScenariosOfServices",
		sim + ":TestScenariosOfSectors", sim + ":TestScenariosOfCrowds", sim + ":TestSmallCacheSeeds"}
	stories = []string{sim + ":TestStories", sim + ":TestRoundStories"}

	// longScripts and verifyAndPITR each take half of the time of a part that would run for more than 10 minutes.
	longScripts   = []string{sim + ":TestScenarioFiles", sim + ":TestFailoverStories", sim + ":TestVolumeStories"}
	verifyAndPITR = []string{"cluster:TestVerify*", "cluster:TestPITR*"}

	// releasedManuals has the tests that type the command lines of released versions.
	releasedManuals = []string{"e2e/released/manual_*"}
	// upgrades has the tests that change the release of a cluster, or compare releases under faults.
	upgrades = []string{"e2e/released/upgrade_*", "e2e/released/downgrade_*", "e2e/released/faults_*",
		"e2e/released/stored_*", "e2e/released/service_*", "e2e/released/fuse_*"}
	// samples has the tests that open the stored data of each release.
	samples = []string{"e2e/released/samples_*"}
	// distance has the tests of real programs over a long line.
	distance = []string{"e2e/replication/distance_*"}
	// auto has the tests of real programs with automatic failover.
	auto = []string{"e2e/role/auto_*"}
	// sites has the life of a cluster with two sites.
	sites = []string{"e2e/role/sites_*"}

	// year has the tests of a year on a shifted clock.
	year = []string{"e2e/pitr/year_*"}

	// everything is the value of part.reads for a part that reads all documents and tests.
	everything = []string{""}
	manual     = []string{"README.md", "CHANGELOG.md", "docs/"}
)

var shortParts = []part{
	{name: "e2e", about: "real programs and foreign clients, one test for each feature", budget: 3 * minute,
		tests: append([]string{"e2e/storage", "e2e/csi"}, e2ePackages()...), waits: true, repeated: true, reads: manual},
	{name: "sim", about: "simulated clusters: a sample of the stories, scenarios, seeds and mutants", budget: 2*minute + 30*second,
		tests: []string{sim}, exact: true, repeated: true},
	{name: "race", about: "the race detector where goroutines share state", budget: 2*minute + 30*second,
		tests: concurrent, race: true, reads: manual},
	{name: "unit", about: "all other short tests", budget: 4 * minute,
		tests: []string{adm, "cluster", "..."}, except: slices.Concat(special, concurrent), repeated: true, reads: everything},
	{name: "lint", about: "gofmt, the checks of go vet and staticcheck, go mod tidy", budget: minute,
		command: []string{"make", "--no-print-directory", "lint"}, reads: everything},
	{name: "sweep", about: "a sample of the crash points, and their mutants", budget: 30 * second,
		tests: []string{"device/sweep"}, repeated: true},
	{name: "lint-mutants", about: "mistakes that the linter must find", budget: 10 * second,
		tests: []string{linter}},
}

// e2eGroups divides the tests with real programs by feature. The budgets are those of the tier all.
var e2eGroups = []part{
	{name: "services", budget: 8 * minute, tests: []string{"e2e/services"}},
	{name: "advice", budget: 5 * minute, tests: []string{"e2e/advice"}},
	{name: "cluster", budget: 5 * minute, tests: []string{"e2e/cli", "e2e/membership", "e2e/internal/rig"}},
	{name: "roles", budget: 5 * minute, tests: []string{"e2e/role", "e2e/replication"}, except: slices.Concat(distance, auto, sites)},
	{name: "sites", budget: 3 * minute, tests: sites},
	{name: "auto", budget: 2 * minute, tests: auto},
	{name: "storage", budget: 4 * minute, tests: []string{"e2e/storage"}},
	{name: "past", budget: 4 * minute, tests: []string{"e2e/pitr", "e2e/verify"}},
	{name: "volumes", budget: 4 * minute, tests: []string{"e2e/pools", "e2e/volumes"}},
	{name: "remote", budget: 2 * minute, tests: []string{"e2e/remote"}},
	{name: "distance", budget: 2 * minute, tests: distance},
	{name: "archive", budget: 2 * minute, tests: []string{"e2e/archive"}},
	{name: "power", budget: 4 * minute, tests: []string{"e2e/power"}},
	{name: "trust", budget: 3 * minute, tests: []string{"e2e/released", "e2e/admission", "e2e/status"}, except: slices.Concat(releasedManuals, upgrades, samples)},
	{name: "notify", budget: 3 * minute, tests: []string{"e2e/notify", "e2e/events"}},
	{name: "upgrades", budget: 3 * minute, tests: upgrades},
	{name: "samples", budget: 5 * minute, tests: samples},
	{name: "manuals", budget: 2 * minute, tests: releasedManuals},
	{name: "csi", budget: 3 * minute, tests: []string{"e2e/csi"}},
}

// e2ePackages returns the packages of all e2eGroups.
func e2ePackages() (list []string) {
	for _, g := range e2eGroups {
		list = append(list, g.tests...)
	}
	return list
}

// e2eParts returns a part for each of e2eGroups. change adapts it to a tier.
func e2eParts(change func(p *part)) []part {
	list := slices.Clone(e2eGroups)
	for i := range list {
		p := &list[i]
		p.name, p.about, p.waits, p.reads = "e2e-"+p.name, "real programs: "+p.name, true, manual
		change(p)
	}
	return list
}

var longParts = slices.Concat(e2eParts(func(*part) {}), []part{
	{name: "sim-rounds-1", about: "half of the seeds with several rounds, with volumes, and with all commands",
		budget: minute + 30*second, tests: seeds[1:], exact: true, share: "0/2"},
	{name: "sim-rounds-2", about: "the other half of these seeds",
		budget: minute + 30*second, tests: seeds[1:], exact: true, share: "1/2"},
	{name: "sim-seeds-1", about: "half of the recorded seeds, then new ones", budget: 2*minute + 30*second,
		tests: seeds[:1], exact: true, share: "0/2"},
	{name: "unit-nodes", about: "long tests and mutants of nodes", budget: 3 * minute,
		tests: []string{"cluster"}, except: verifyAndPITR, reads: manual},
	{name: "unit-past", about: "the same for verify and the past", budget: 3 * minute, tests: verifyAndPITR, reads: manual},
	{name: "sim-seeds-2", about: "the other half of the recorded seeds, then new ones", budget: 2*minute + 30*second,
		tests: seeds[:1], exact: true, share: "1/2"},
	{name: "race-features", about: "the goroutines of further features, with the race detector", budget: 2 * minute,
		tests: concurrentFeatures, race: true, onlyShort: true},
	{name: "sim-stories", about: "the schedules that have found a fault, in three variants", budget: 2*minute + 30*second,
		tests: stories, exact: true},
	{name: "sim-files", about: "the scenario files and the stories of failover and volumes, with more seeds", budget: 2*minute + 30*second,
		tests: longScripts, exact: true},
	{name: "sim-scripts", about: "all other scripted simulations, with more seeds", budget: 2*minute + 30*second,
		tests: []string{sim}, except: slices.Concat(seeds, stories, longScripts), exact: true},
	{name: "unit-device", about: "long tests and mutants of the data path", budget: 2*minute + 30*second,
		tests: []string{"device/..."}, except: special},
	{name: "unit-other", about: "long tests and mutants of all other packages", budget: 2*minute + 30*second, reads: everything,
		tests: []string{"..."}, except: slices.Concat(special, []string{"cluster/...", "device/...", adm})},
	{name: "sim-mutants", about: "mistakes in the product that the simulation must find; exact repetition", budget: 3 * minute,
		tests: []string{sim + "/exact"}, reads: []string{sim}},
	{name: "unit-planners", about: "long tests and mutants of the packages below cluster", budget: 4 * minute,
		tests: []string{"cluster/..."}, except: []string{"cluster", sim + "/..."}, reads: manual},
	{name: "unit-marsadm", about: "long tests of marsadm", budget: 3 * minute, tests: []string{adm}, reads: manual},
	{name: "vet", about: "go vet itself, which finds a few mistakes that the part lint misses", budget: minute,
		command: []string{"go", "vet", allTags, "./..."}, reads: everything},
	{name: "sweep-all", about: "a new and larger sample of the crash points", budget: 2 * minute, tests: []string{"device/sweep"}},
	{name: "vm", about: "a stock kernel in virtual machines: restart, power cut, handover", budget: 5 * minute,
		tests: []string{"vmtest"}, except: slices.Concat(ublkOnly, measurements), env: []string{"VMTEST=require"}, alone: true,
		reads: vmReads},
})

var (
	ublkOnly     = []string{"vmtest/ublk_*"}
	measurements = []string{"vmtest/speed_*"}
	// withoutUblk has the tests of virtual machines that do not depend on the driver, or need that of NBD.
	withoutUblk = []string{"vmtest/boot_*", "vmtest:TestPacemaker", "vmtest:TestFromDRBD", "vmtest:TestCSI", "vmtest:TestExpiry",
		"vmtest:TestFreshFuseDevice", "vmtest:TestMissedFuseUser"}
	vmReads = []string{"docs/start/FROM-DRBD.md", "docs/storage/DEVICES.md", "cmd/marsd/",
		"cluster/controller/poolstore/", "device/internal/ublk/", "e2e/csi/"}
)

var soakParts = slices.Concat([]part{
	{name: "seeds", about: "new seeds of the simulation", tests: seeds[:1], exact: true, scenarios: 1},
	{name: "seeds-rounds", about: "the same with several rounds, and with volumes", tests: seeds[1:3], exact: true, scenarios: 2},
	{name: "scenarios", about: "a random administrator against a model of the bytes", tests: seeds[3:], exact: true, scenarios: 7},
	{name: "seeds-race", about: "new seeds with the race detector", tests: seeds[:1], race: true, scenarios: 1},
	{name: "crash-points", about: "new crash points", tests: []string{"device/sweep:TestSweep"}, scenarios: 1},
	{name: "kills", about: "real programs under load, which are killed and cut off again and again", scenarios: 2, waits: true,
		tests: []string{"e2e/power:TestPrimaryKilled", "e2e/power:TestSecondaryKilled", "e2e/replication:TestCutAndHeal"}},

	{name: "takeovers", about: "automatic failover: PostgreSQL in 28 outages, 12 losses over a long line, restarts", budget: 10 * minute,
		tests: auto, except: []string{"e2e/role:TestAutoStaysUnderLoad", "e2e/role:TestAutoPostgreSQLOnWAN", "e2e/role:TestAutoBesideCatchUp"},
		waits: true},
	{name: "policer", about: "automatic failover: 10 minutes beside a catch-up behind a policer", budget: 12 * minute,
		tests: []string{"e2e/role:TestAutoBesideCatchUp"}, env: []string{"MARS_SOAK=10m"}, waits: true},
	{name: "standby-stays", about: "automatic failover: 20 minutes of pgbench in mode sync on a long line that stalls", budget: 25 * minute,
		tests: []string{"e2e/role:TestAutoPostgreSQLOnWAN"}, env: []string{"MARS_SOAK=20m"}, waits: true},
	{name: "sites", about: "two sites with 20 busy resources are patched, fail over and back, and are restored", budget: 6 * minute,
		tests: sites, alone: true},
	{name: "no-takeover", about: "automatic failover: 20 minutes of full load beside four busy processes", budget: 22 * minute,
		tests: []string{"e2e/role:TestAutoStaysUnderLoad"}, env: []string{"MARS_SOAK=20m"}, alone: true},
	{name: "service-overload", about: "a health check moves and restarts nothing in ten minutes of overload", budget: 22 * minute,
		tests: []string{"e2e/services:TestPostgresFaults"}, env: []string{"MARS_SOAK=10m"}, alone: true, reads: manual},
	{name: "year", about: "a year of XFS with marks, backups and fstrim, on a shifted clock", budget: 20 * minute,
		tests: []string{"e2e/pitr:TestYear"}, waits: true},
	{name: "year-mutants", about: "mistakes that the year must find", budget: 10 * minute,
		tests: []string{"e2e/pitr:TestYearMutants"}, waits: true},
	{name: "sim-variants", about: "all variants of the stories and scripts", budget: 30 * minute,
		tests: []string{sim}, except: seeds, exact: true},
	{name: "kubernetes", about: "the image and the manifests on Kubernetes", budget: 20 * minute,
		tests: []string{"e2e/kubernetes"}, alone: true, reads: manual},
	{name: "vm-nbd", about: "all virtual machines with the NBD driver", budget: 72 * minute, reads: vmReads,
		tests: []string{"vmtest"}, except: slices.Concat(ublkOnly, measurements), env: []string{"VMTEST=require"}, alone: true},
	{name: "vm-ublk", about: "the same with ublk", budget: 60 * minute, reads: vmReads,
		tests: []string{"vmtest"}, except: slices.Concat(withoutUblk, measurements), env: []string{"VMTEST=require,ublk"}, alone: true},
	{name: "vm-debian", about: "the default kernel of this Debian", budget: 10 * minute, reads: vmReads, alone: true,
		tests: []string{"vmtest:TestMachine", "vmtest:TestDriver"}, env: []string{"VMTEST=require", "VMTEST_KERNEL=linux-image-cloud-amd64"}},
	{name: "speed-vm", about: "the measurements beside DRBD, which check no figure", budget: 40 * minute,
		tests: measurements, env: []string{"VMTEST=require,speed"}, alone: true},
	{name: "limits", about: "an index of 100 GiB, and ten minutes of overload", budget: 10 * minute, env: []string{"MARS_SOAK=10m"},
		tests: []string{"device:TestMemoryBound", "bench/spindle:TestOverload"}},
	{name: "race-long", about: "the long unit tests with the race detector", budget: 40 * minute, race: true, reads: everything,
		tests: []string{"..."}, except: slices.Concat(special, []string{sim + "/exact", "device:TestMemoryBound", "bench/spindle"})},
}, e2eParts(func(p *part) {
	p.about += ", in their long forms and with the race detector"
	p.budget = 6 * p.budget
	p.race = true
	p.env = []string{"MARS_SOAK=1m"}
	p.name += "-race"
	p.except = slices.Concat(p.except, year)
}))
