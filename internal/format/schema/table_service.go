package schema

import "mars/internal/format/value"

// The service of a resource: what its primary mounts and starts, and its virtual IP. The settings are in one directory,
// so peers get them together.
var (
	Filesystem = ofResource("resource-R/defaults/service-filesystem", text, by("set-filesystem"), Ours,
		"the type of the file system on the first volume ([SERVICES](../integrate/SERVICES.md)); since version 0.6")
	VolumeFilesystem = ofResourceKey("resource-R/defaults/service-filesystem-NAME", text, by("set-filesystem"), Ours,
		"likewise for the volume NAME")
	ServiceMount = ofResource("resource-R/defaults/service-mount", mount, by("set-mount"), Ours,
		"where the primary mounts the first volume; since version 0.6")
	VolumeMount = ofResourceKey("resource-R/defaults/service-mount-NAME", mount, by("set-mount"), Ours,
		"likewise for the volume NAME")
	ServiceUnits = ofResource("resource-R/defaults/service-units", text, by("set-units"), Ours,
		"the units that the primary starts, in their order, with blanks between; since version 0.6")
	ServiceAddress = ofResource("resource-R/defaults/service-address", text, by("set-address"), Ours,
		"the virtual IP that the primary takes: ADDRESS/BITS, or SITE=ADDRESS/BITS for each site, with blanks between; since version 0.6")
	ServiceCheck = ofResource("resource-R/defaults/service-health-check", jsonType[HealthCheck]("JSON object"),
		by("set-health-check"), Ours, "the program that tests the application on the primary; since version 0.7")
	ServiceHeld = ofResource("resource-R/defaults/service-hold", jsonType[ServiceHold]("JSON object"),
		by("apply, restore --all, start-service"), Ours, "why the service waits for `start-service`; since version 0.6")
	Unformatted = ofResource("resource-R/defaults/service-format", formatOrder, marsdAnd("apply"), Ours,
		"the first volume was created for a file system, which one replica may make. That replica deletes the link first; since version 0.6")
	VolumeUnformatted = ofResourceKey("resource-R/defaults/service-format-NAME", formatOrder, marsdAnd("apply"), Ours,
		"likewise for the volume NAME")
	Allowance = ofHost("local-H/allow-services", text, marsd, 0,
		"a digest of that setting of the last marsd, for `marsadm setup`; missing: it allows nothing; since version 0.6")
	Service = ofMember("resource-R/actual-H/service", jsonType[ServiceReport]("JSON object"), marsd, Ours,
		"whether H can run the service, and whether it does; since version 0.6")
)

var (
	mount       = jsonType[Mount]("JSON object")
	formatOrder = jsonType[FormatOrder]("JSON object")
)

// Mount tells where and how a volume is mounted. The zero value means that it is not.
type Mount struct {
	Path    string `json:"path"`
	Options string `json:"options,omitempty"` // with commas between
	Owner   string `json:"owner,omitempty"`   // USER or USER:GROUP, for the root of the file system
}

// HealthCheck names a program that tests whether the application answers. The zero value means that none does.
type HealthCheck struct {
	Name    string `json:"name"`
	Every   int64  `json:"every,omitempty"`   // seconds between two runs; 0: the default
	Timeout int64  `json:"timeout,omitempty"` // seconds that a run may take; 0: the default

	// RestartTimeout is for how many seconds the check may keep failing after a restart; 0: the default. Since version 0.8.
	RestartTimeout int64 `json:"restart_timeout,omitempty"`
}

// ServiceHold keeps a service from starting until a person has decided. The zero value holds nothing back.
type ServiceHold struct {
	Reason HoldReason `json:"reason"`
	Target string     `json:"target,omitempty"` // the name of the target, for HoldArchive

	Encrypted bool `json:"encrypted,omitempty"` // the target has a key, so a restore needs one
}

// HoldReason is the cause of a ServiceHold.
type HoldReason string

// The reasons. An unknown one has the effect of HoldArchive.
const (
	// HoldArchive is for a new resource whose data can be in an archive. Nothing is formatted, mounted or started.
	HoldArchive HoldReason = "archive"
	// HoldRestored is for a restored resource, which can be a restore test. It is mounted, but gets neither units nor
	// the virtual IP.
	HoldRestored HoldReason = "restored"
)

// FormatOrder lets one replica make the file system of a new volume.
type FormatOrder struct {
	Disk string `json:"disk"` // key of the pool disk that was made for the volume on the primary; no other disk ever has it
	Log  int    `json:"log"`  // number of the log of that primary at the creation
}

// ServiceReport is the state of a service on a member.
type ServiceReport struct {
	Wish        string       `json:"wish,omitempty"` // digest of the keys that the report answers
	State       ServiceState `json:"state"`
	Active      bool         `json:"active,omitempty"`      // a mount, a unit or the virtual IP can be up; never set for templates
	Problem     string       `json:"problem,omitempty"`     // why it has this state
	Unfit       string       `json:"unfit,omitempty"`       // why the member could not run it; a secondary tells that, too
	Fault       string       `json:"fault,omitempty"`       // the health test that it fails at present; since version 0.7
	Settles     bool         `json:"settles,omitempty"`     // its network has only just returned, so only a command moves it here; since version 0.7
	Full        string       `json:"full,omitempty"`        // the mount point of a full file system; since version 0.7
	Paused      bool         `json:"paused,omitempty"`      // it waits, because a stop job has ended a unit; since version 0.7
	AllowsNone  bool         `json:"allows_none,omitempty"` // the member allows no part of it, and runs none
	Failure     string       `json:"failure,omitempty"`     // why it has failed here for good, until it runs here or the keys change
	Designation value.Stamp  `json:"designation,omitempty"` // of the link primary that the report answers

	// GrownTo is the sum of the volume sizes, in bytes, to which the file systems of a running service have grown; since version 0.8.
	GrownTo int64 `json:"grown_to,omitempty"`

	// NotReady is set if the health check has kept failing, so that clients have an outage; since version 0.8.
	NotReady bool `json:"not_ready,omitempty"`

	// Wish does not cover the health check, because version 0.6 computes that digest, too.
	Check         string `json:"check,omitempty"`          // name of the health check that the member has looked for
	CheckObstacle string `json:"check_obstacle,omitempty"` // why it cannot run that
}

// ServiceState tells how far a service runs on a member.
type ServiceState string

// The states.
const (
	ServiceStopped  ServiceState = "stopped"
	ServiceStarting ServiceState = "starting"
	ServiceRunning  ServiceState = "running"
	ServiceStopping ServiceState = "stopping"
	ServiceFailed   ServiceState = "failed"
	ServiceStuck    ServiceState = "stuck" // it could not be stopped
)
