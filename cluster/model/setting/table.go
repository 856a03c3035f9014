package setting

import (
	"strconv"

	"mars/internal/format/conf"
	"mars/internal/format/schema"
)

// Fates that several rows share.
var (
	withReplica  = Fates{Move: Copied, Replacement: Copied, Clone: Named, Restore: Named}
	withResource = Fates{Move: Stays, Replacement: Stays, Clone: Named, Restore: Named}
	withDisk     = Fates{Move: Renewed, Replacement: Renewed, Clone: Renewed, Restore: Renewed}
	fromCreation = Fates{Move: Stays, Replacement: Stays, Clone: Renewed, Restore: Renewed}
	untouched    = Fates{Move: Stays, Replacement: Stays, Clone: Stays, Restore: Stays}
)

// Settings of a replica.
var (
	EmergencyLimit = add(parsePercent, Row{
		Key: "emergency-limit", Command: "set-emergency-limit", Syntax: oneWord("PERCENT"),
		Scope: OfReplica, Default: Unset, Fates: withReplica,
		Links: []Link{{schema.EmergencyLimit.Row, asStored}},
	})
	ResourceTrafficLimit = add(parseTraffic("log", "sync"), Row{
		Key: "resource-traffic-limit", Command: "set-resource-traffic-limit", Syntax: Syntax{"{log|sync} KIB/S", 2, 2},
		Scope: OfReplica, Default: "0", Fates: withReplica,
		Links: []Link{{schema.ResourceTrafficLimit.Row, asTraffic}},
	})
	PreferredSources = add(parseHosts, Row{
		Key: "connect-pref-list", Command: "set-connect-pref-list", Syntax: Syntax{"[HOST,HOST...]", 0, -1},
		Scope: OfReplica, Default: Unset, Fates: withReplica,
		Links: []Link{{schema.PreferredSources.Row, asStored}},
	})
	// A replacement with a delay could not be promoted for that long.
	ReplayDelay = add(parseDelay, Row{
		Key: "replay-delay", Command: "set-replay-delay", Syntax: oneWord("SECONDS"),
		Scope: OfReplica, Default: "0", Fates: Fates{Move: CopiedToSecondary, Replacement: Named, Clone: Named, Restore: Named},
		Links: []Link{{schema.ReplayDelay.Row, asSpan}},
	})
	Retention = local(schema.Retention, schema.Retained, schema.TimelineState.Policy, add(parseRetention, Row{
		Key: "retention", Command: "set-retention", Syntax: oneWord("SPAN"),
		Scope: OfReplica, Default: "0", Fates: Fates{Move: Passed, Replacement: Passed, Clone: Named, Restore: Named},
		Links: []Link{{schema.Retention.Row, asRetention}, {schema.Retained.Row, asRetained}},
	}))
	Protection = local(schema.Protect, schema.Protected, func(on bool) bool { return on }, add(parseSwitch("set-protection"), Row{
		Key: "protection", Command: "set-protection", Syntax: oneWord("on|off"),
		Scope: OfReplica, Default: "off", Fates: Fates{Move: Passed, Replacement: Named, Clone: Named, Restore: Named},
		Links: []Link{{schema.Protect.Row, asSwitch}, {schema.Protected.Row, asSwitch}},
	}))
	Archive = add(parseArchive, Row{
		Key: "archive", Command: "set-archive", Syntax: Syntax{"TARGET SPAN | RES [TARGET] off", 1, 2},
		Scope: OfReplica, Default: "off", Fates: Fates{Move: Passed, Replacement: Named, Clone: Named, Restore: Named},
		Links: []Link{{schema.Archived.Row, asArchive}},
	})
	Disk = add(parseDisk, Row{
		Key: "disk", Command: "set-disk", Syntax: oneWord("[NAME=]DISK"),
		Scope: OfReplica, Default: Unset, Fates: withDisk,
		Links: []Link{{schema.Disk.Row, asStored}, {schema.VolumeDisk.Row, asVolumeDisk}},
	})
	Replay = add(parseLogNumber, Row{
		Key: "replay", Command: "set-replay", Syntax: oneWord("NR"),
		Scope: OfReplica, Default: Unset, Fates: withDisk,
		Links: []Link{{schema.SkipCheck.Row, asFirstLog}},
	})
	// A node runs a unit without a template only if the command was typed there.
	_ = add(parseUnits, Row{
		Key: "allowed-units", Command: "set-systemd-unit", Syntax: Syntax{"START [STOP]", 1, 2},
		Scope: OfReplica, Default: Unset, Fates: Fates{Move: Named, Replacement: Named, Clone: Named, Restore: Named},
		Links: []Link{{schema.AllowedUnits.Row, noted("allowed here")}},
	})
)

// Settings of a resource.
var (
	BlockSize = add(parseBlockSize, Row{
		Key: "block-size", Command: "set-block-size", Syntax: oneWord("{512|1024|2048|4096}"),
		Scope: OfResource, Default: Unset, Fates: Fates{Move: Stays, Replacement: Stays, Clone: Copied, Restore: Passed}, Evidence: ByLink,
		Links: []Link{{schema.BlockSize.Row, asStored}, {schema.VolumeBlockSize.Row, asOfVolume}},
	})
	SyncMode = add(parseSyncMode, Row{
		Key: "sync-mode", Command: "set-sync-mode", Syntax: Syntax{"{async|sync|near} [MEMBERS [MILLISECONDS]]", 1, 3},
		Scope: OfResourceByGuest, Default: "async", Fates: withResource, Evidence: ByFlush,
		Links: []Link{{schema.SyncMode.Row, asFields}},
	})
	SyncDurable = add(parseSwitch("set-sync-durable"), Row{
		Key: "sync-durable", Command: "set-sync-durable", Syntax: oneWord("on|off"),
		Scope: OfResourceByAnyNode, Default: "on", Fates: withResource, Evidence: ByDurability,
		Links: []Link{{schema.SyncDurable.Row, asSwitch}},
	})
	AutoFailover = add(parseFailoverSwitch, Row{
		Key: "auto-failover", Command: "set-auto-failover", Syntax: oneWord("on|pause|off"),
		Scope: OfResourceByAnyNode, Default: "off", Fates: withResource, Evidence: ByStandbys,
		Links: []Link{{schema.AutoFailover.Row, asFailover}},
	})
	VerifyInterval = add(parseInterval, Row{
		Key: "verify-interval", Command: "set-verify-interval", Syntax: oneWord("INTERVAL"),
		Scope: OfResource, Default: strconv.Itoa(schema.DefaultVerifyInterval), Fates: withResource, Evidence: ByProofs,
		Links: []Link{{schema.VerifyInterval.Row, asSpan}},
	})
	Checksums = add(parseSwitch("set-checksums"), Row{
		Key: "checksums", Command: "set-checksums", Syntax: oneWord("on|off"),
		Scope: OfResourceByAnyNode, Default: "on", Fates: withResource, Evidence: ByChecksums,
		Links: []Link{{schema.Checksums.Row, asSwitch}},
	})
	Rehearse = add(parseDrillInterval, Row{
		Key: "rehearse", Command: "set-rehearse", Syntax: oneWord("SPAN|off"),
		Scope: OfResourceByAnyNode, Default: "off", Fates: withResource, Evidence: ByDrills,
		Links: []Link{{schema.Drills.Row, asDrills}},
	})
	CheckLimits = add(parseLimits, Row{
		Key: "check-limits", Command: "set-check-limits", Syntax: Syntax{"{NAME=WARN:CRIT...|default}", 1, 3},
		Scope: OfResource, Default: "default", Fates: withResource, Evidence: ByLink,
		Links: []Link{{schema.CheckLimits.Row, asStored}},
	})
	RPO = add(parseObjective, Row{
		Key: "rpo", Command: "set-rpo", Syntax: oneWord("SPAN|off"),
		Scope: OfResourceByAnyNode, Default: "0", Fates: withResource, Evidence: ByLink,
		Links: []Link{{schema.RPO.Row, asSpan}},
	})
	RTO = add(parseObjective, Row{
		Key: "rto", Command: "set-rto", Syntax: oneWord("SPAN|off"),
		Scope: OfResourceByAnyNode, Default: "0", Fates: withResource, Evidence: ByLink,
		Links: []Link{{schema.RTO.Row, asSpan}},
	})
	Follow = add(parseSwitch("set-follow"), Row{
		Key: "follow", Command: "set-follow", Syntax: oneWord("on|off"),
		Scope: OfResourceByAnyNode, Default: "off", Fates: withResource, Evidence: ByLink,
		Links: []Link{{schema.Follow.Row, asSwitch}},
	})
	DisabledDigests = add(Digests.parse, Row{
		Key: "disabled-digests", Command: "set-disabled-digests", Syntax: Syntax{"FLAGS", 0, -1},
		Scope: OfResourceByGuest, Default: Unset, Fates: withResource,
		Links: []Link{{schema.DisabledDigests.Row, asStored}},
	})
	SystemdUnit = add(parseUnits, Row{
		Key: "systemd-unit", Command: "set-systemd-unit", Syntax: Syntax{"START [STOP]", 1, 2},
		Scope: OfResourceByGuest, Default: Unset, Fates: withResource,
		Links: []Link{{schema.StartUnit.Row, noted("start")}, {schema.StopUnit.Row, noted("stop")}},
	})
	SystemdWant = add(parseHostOrNone, Row{
		Key: "systemd-want", Command: "set-systemd-want", Syntax: oneWord("HOST|(none)"),
		Scope: OfResourceByGuest, Default: Unset, Fates: fromCreation,
		Links: []Link{{schema.SystemdWant.Row, asStored}},
	})
	Copies = add(parseCopies, Row{
		Key: "copies", Command: "set-copies", Syntax: oneWord("N"),
		Scope: OfResourceByAnyNode, Default: Unset, Fates: fromCreation, Evidence: ByCopies,
		Links: []Link{{schema.WantedCopies.Row, asCopies}},
	})
	AutoResync = add(parseSwitch("set-auto-resync"), Row{
		Key: "auto-resync", Command: "set-auto-resync", Syntax: oneWord("on|off"),
		Scope: OfResourceByAnyNode, Default: "on", Fates: withResource, Evidence: ByLink,
		Links: []Link{{schema.AutoResync.Row, asSwitch}},
	})
	WantedRetention = add(parseRetention, Row{
		Key: "retention-wish", Command: "set-retention-wish", Syntax: oneWord("SPAN"),
		Scope: OfResourceByAnyNode, Default: "0", Fates: withResource, Evidence: ByRecoveryWindow,
		Links: []Link{{schema.WantedRetention.Row, asRetention}},
	})
	WantedArchive = add(parseArchive, Row{
		Key: "archive-wish", Command: "set-archive-wish", Syntax: Syntax{"NAME SPAN | RES off", 1, 2},
		Scope: OfResourceByAnyNode, Default: "off", Fates: withResource, Evidence: ByArchive,
		Links: []Link{{schema.WantedArchive.Row, asArchivePolicy}},
	})
	Activation = add(parseSwitch("set-activation"), Row{
		Key: "activation", Command: "set-activation", Syntax: oneWord("on|off"),
		Scope: OfResourceByAnyNode, Default: "on", Fates: fromCreation, Evidence: ByLink,
		Links: []Link{{schema.Activation.Row, asSwitch}},
	})
)

// Settings of the service of a resource.
var (
	Filesystem = add(parseServiceKey(conf.ParseFilesystem), Row{
		Key: "filesystem", Command: "set-filesystem", Syntax: oneWord("ext4|xfs|off"),
		Scope: OfResourceByAnyNode, Default: "off", Fates: withResource, Evidence: ByService,
		Links: []Link{{schema.Filesystem.Row, asStored}, {schema.VolumeFilesystem.Row, asOfVolume}},
	})
	Mount = add(parseServiceKey(conf.ParseMountPath), Row{
		Key: "mount", Command: "set-mount", Syntax: oneWord("PATH|off"),
		Scope: OfResourceByAnyNode, Default: "off", Fates: withResource, Evidence: ByService,
		Links: []Link{{schema.ServiceMount.Row, asMount}, {schema.VolumeMount.Row, asVolumeMount}},
	})
	ServiceUnits = add(parseServiceKey(usualUnits), Row{
		Key: "units", Command: "set-units", Syntax: Syntax{"UNIT...|off", 1, -1},
		Scope: OfResourceByAnyNode, Default: "off", Fates: withResource, Evidence: ByService,
		Links: []Link{{schema.ServiceUnits.Row, asStored}},
	})
	ServiceAddress = add(parseServiceKey(usualAddresses), Row{
		Key: "address", Command: "set-address", Syntax: Syntax{"[SITE=]ADDRESS/BITS...|off", 1, -1},
		Scope: OfResourceByAnyNode, Default: "off", Fates: withResource, Evidence: ByService,
		Links: []Link{{schema.ServiceAddress.Row, asStored}},
	})
	HealthCheck = add(parseServiceKey(conf.ParseCheckName), Row{
		Key: "health-check", Command: "set-health-check", Syntax: oneWord("NAME|off"),
		Scope: OfResourceByAnyNode, Default: "off", Fates: withResource, Evidence: ByService,
		Links: []Link{{schema.ServiceCheck.Row, asHealthCheck}},
	})
)

// Settings of a node or of the cluster, and links of other programs.
var (
	TrafficLimit = add(parseTraffic("log", "sync", "tree"), Row{
		Key: "traffic-limit", Command: "set-traffic-limit", Syntax: Syntax{"{log|sync|tree} KIB/S [PEER]", 2, 3},
		Scope: OfNode, Default: "0", Fates: untouched,
		Links: []Link{{schema.TrafficLimit.Row, asTraffic}, {schema.PeerTrafficLimit.Row, asTraffic}},
	})
	SyncLimit = add(parseCount, Row{
		Key: "sync-limit", Command: "set-global-sync-limit-value", Syntax: oneWord("N"),
		Scope: OfNode, Default: Unset, Fates: untouched,
		Links: []Link{{schema.SyncLimit.Row, asStored}},
	})
	Key = add(parseKey, Row{
		Key: "key", Command: "set-key", Syntax: Syntax{"NODE KEY|none", 2, 2},
		Scope: OfNode, Default: Unset, Fates: untouched,
		Links: []Link{{schema.Key.Row, asKey}},
	})
	Backup = add(parseBackup, Row{
		Key: "backup", Command: "set-backup", Syntax: Syntax{"NODE RES,...|none", 2, 2},
		Scope: OfNode, Default: Unset, Fates: untouched,
		Links: []Link{{schema.Backup.Row, asStored}},
	})
	Target = add(parseTarget, Row{
		Key: "target", Command: "set-target", Syntax: Syntax{"NAME ADDRESS|none", 2, 2},
		Scope: OfNode, Default: Unset, Fates: untouched,
		Links: []Link{{schema.Target.Row, asTarget}},
	})
	Admission = add(parseAdmission, Row{
		Key: "admission", Command: "set-admission", Syntax: oneWord("token|secret"),
		Scope: OfCluster, Default: "secret", Fates: untouched,
		Links: []Link{{schema.TokenRequired.Row, asAdmission}},
	})
	Voters = add(parseVoters, Row{
		Key: "voters", Command: "set-voters", Syntax: Syntax{"HOST...|none", 1, -1},
		Scope: OfCluster, Default: "none", Fates: untouched,
		Links: []Link{{schema.Voters.Row, asVoters}},
	})
	DefaultExport = add(parseOptional, Row{
		Key: "nbd-default-export", Command: "set-global-nbd-default-export", Syntax: Syntax{"[RES|(none)]", 0, 1},
		Scope: OfCluster, Default: Unset, Fates: untouched,
		Links: []Link{{schema.DefaultExport.Row, asStored}},
	})
	LogCompressions = add(Compressions.parse, Row{
		Key: "enabled-log-compressions", Command: "set-global-enabled-log-compressions", Syntax: Syntax{"[FLAG|FLAG...]", 0, -1},
		Scope: OfCluster, Default: Unset, Fates: untouched,
		Links: []Link{{schema.LogCompressions.Row, asStored}},
	})
	NetCompressions = add(Compressions.parse, Row{
		Key: "enabled-net-compressions", Command: "set-global-enabled-net-compressions", Syntax: Syntax{"[FLAG|FLAG...]", 0, -1},
		Scope: OfCluster, Default: Unset, Fates: untouched,
		Links: []Link{{schema.NetCompressions.Row, asStored}},
	})
	DisabledLogDigests = add(Digests.parse, Row{
		Key: "disabled-log-digests", Command: "set-global-disabled-log-digests", Syntax: Syntax{"[FLAG|FLAG...]", 0, -1},
		Scope: OfCluster, Default: Unset, Fates: untouched,
		Links: []Link{{schema.DisabledLogDigests.Row, asStored}},
	})
	DisabledNetDigests = add(Digests.parse, Row{
		Key: "disabled-net-digests", Command: "set-global-disabled-net-digests", Syntax: Syntax{"[FLAG|FLAG...]", 0, -1},
		Scope: OfCluster, Default: Unset, Fates: untouched,
		Links: []Link{{schema.DisabledNetDigests.Row, asStored}},
	})
	// A move concerns only the links in the directory of the replica.
	AnyLink = add(parseLinks, Row{
		Key: "link", Command: "set-link", Syntax: Syntax{"VALUE PATH", 2, -1},
		Scope: OfPath, Default: Unset, Fates: Fates{Move: Named, Replacement: Named, Clone: Named, Restore: Named},
		Links: []Link{{schema.Userspace.Row, withPath}, {schema.ResourceUserspace.Row, withPath},
			{schema.Default.Row, withPath}, {schema.ResourceDefault.Row, withPath},
			{schema.MemberDefault.Row, withPath}},
	})
)
