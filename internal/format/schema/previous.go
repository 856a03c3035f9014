package schema

// This file has what this release writes or reads only for version 0.7. It goes with version 0.9.

// FeatureLinks repeat the link Buildtag. Version 0.7 takes a node without them for one of the first releases.
var FeatureLinks = []Row1[string, string]{
	featureLink("actual-H/verifies", Ours),
	featureLink("actual-H/logs-layouts", Ours),
	featureLink("actual-H/forwards", Ours),
	featureLink("actual-H/forwards-2", Ours),
	featureLink("actual-H/fails-over", Ours),
	featureLink("actual-H/rejoins", Ours),
	featureLink("actual-H/archives", Ours),
	featureLink("actual-H/meets-wishes", Ours),
	featureLink("actual-H/copies-snapshots", Ours),
	featureLink("actual-H/keeps-state", Ours),
	HoldsMembers,
	featureLink("local-H/can-wake", 0),
	featureLink("local-H/runs-jobs", 0),
	featureLink("local-H/can-snapshot", 0),
	featureLink("local-H/can-feed", 0),
}

func featureLink(pattern string, traits Traits) Row1[string, string] {
	return ofHost(pattern, text, marsd, traits, "repeats `buildtag` for version 0.7")
}

// ReloadFeatures is what marsd --check prints if the variable ReloadFeaturesEnv is set. Without these lines, version 0.7
// disconnects the clients when it executes this release.
const (
	ReloadFeaturesEnv = "MARSD_FEATURES"
	ReloadFeatures    = "feature=handover-exports\nfeature=handover-snapshots\n"
)

// hashesOnce ends a VerifyRun that has a key. Without it, version 0.7 computes other digests.
const hashesOnce = true

// TransferFormat and TransferRegions are constant fields in the transfer of snapshots. Version 0.7 takes a receiver
// without the format, or a sender without the regions, for version 0.4.
const (
	TransferFormat  = 2
	TransferRegions = true
)

// ForwardingVersion is a constant field in the greetings of a remote attachment. Version 0.7 resumes no writer without
// it.
const ForwardingVersion = 2

// RollbackSinceKey is how version 0.7 names the parameter "since" when it asks for the data of a rollback.
const RollbackSinceKey = "reach"

// SectorsKey is a constant parameter of the request for a dirty bitmap. Without it, version 0.7 leaves out the sectors.
const SectorsKey = "sectors"
