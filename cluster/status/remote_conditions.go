package status

import (
	"cmp"
	"time"

	"mars/cluster/model/remote"
	"mars/internal/format/schema"
)

// attachmentConditions is the part of Conditions about remote attachments.
var attachmentConditions table

// The conditions of attachmentConditions.
var (
	condDeviceWaits = attachmentConditions.add("device-waits", Warning, "",
		"the device on {member} gets no answer from a primary: {cause}",
		"its requests wait, and fail after nbd-dead-timeout{hint}",
		"{command}", "{at}")
	condDeviceStale = attachmentConditions.add("device-stale", Critical, "", "the device on {member} is stale: {cause}",
		"each request fails, so that applications never read older data. "+
			"Stop the applications, close the device, and open it again",
		"{command}", "{member}")
	condDeviceReadOnly = attachmentConditions.add("device-read-only", Warning, "",
		"the device on {member} is in use, but {cause}",
		"applications get errors when they write, and their caches are out of date. Stop these applications",
		"{command}", "{member}")
	condOpenerSilent = attachmentConditions.add("opener-silent", Warning, "",
		"the device is open on {member}, which is unreachable",
		"it stays {state} for {member}. If that node stays down: marsadm close-device {res} --host={member} --force",
		"systemctl start marsd", "{member}", effectOfSilence, blocksApplication)
)

// findAttachments reports the conditions of all remote attachments. stopUsers returns the command that ends the use of
// a host's device, or shows its users.
func findAttachments(x *finder, reports []OpeningReport, stopUsers func(host string) string) {
	if x.Silent(x.Node) {
		return // the links are out of date
	}
	for _, r := range reports {
		switch refused := schema.RefusedClients.Of(x.Res, r.Host); {
		case r.Silent && r.Host == x.Designated(): // a failover closes it
		case r.Silent:
			state := "reserved"
			if r.ReadOnly {
				state = "open read-only"
			}
			x.Add(condOpenerSilent, schema.OpenOrder.Of(x.Res, r.Host).Path, "member", r.Host, "state", state)
		case r.Stale:
			command := "marsadm close-device " + string(x.Res)
			if r.OpenCount > 0 && schema.Role.Of(x.Res, r.Host).Exists(x.Tree) && !schema.OpenOrder.Of(x.Res, r.Host).Exists(x.Tree) {
				command = stopUsers(r.Host) // the device of a deposed primary ends with its last user
			} else if r.OpenCount > 0 {
				command = stopUsers(r.Host) + "; " + command
			}
			x.Add(condDeviceStale, schema.Opened.Of(x.Res, r.Host).Path, "member", r.Host, "command", command,
				"cause", r.Problem)
		case r.Waits || r.Stalled:
			findWaitingAttachment(x, r)
		case r.Refuses && r.OpenCount > 0:
			x.Add(condDeviceReadOnly, schema.Opened.Of(x.Res, r.Host).Path, "member", r.Host, "command", stopUsers(r.Host),
				"cause", "it lacks the right to write")
		case r.Forwarded && refused.Read(x.Tree).State == schema.Present:
			f := x.Add(condClientsRefused, refused.Path, "host", r.Host, "member", r.Host, "clients", refused.Get(x.Tree))
			f.On = cmp.Or(x.Designated(), f.On) // the command needs a member
		}
	}
	findReadOnlyAttachment(x, stopUsers)
}

// usualAttachmentWait is how long a device may wait without a finding after it was opened, or the primary role has
// moved.
const usualAttachmentWait = 5 * time.Second

func findWaitingAttachment(x *finder, r OpeningReport) {
	link := schema.Opened.Of(x.Res, r.Host).Path
	primary := x.Designated()
	res := string(x.Res)
	old := func(path string) bool { return x.Stamp(path) == 0 || x.Age(x.Stamp(path)) >= usualAttachmentWait }
	// The text of the problem, and so the age of the link, can change with each attempt.
	fails := r.Problem != "" && x.is(schema.IsPrimary, primary) && old(schema.IsPrimary.Of(x.Res, primary).Path)
	if !old(schema.OpenOrder.Of(x.Res, r.Host).Path) || (!old(link) && !fails && !r.Stalled) {
		return
	}
	cause := cmp.Or(r.Problem, primary+" has not answered")
	hint := ". Look in the journal for errors of the connection to the primary"
	command := "journalctl -u marsd -n 20"
	at := r.Host
	source, hasSource := remote.Writer(x.Tree, x.Res)
	isSource := hasSource && source.Host == r.Host
	switch taker := x.HealthyCopy(primary); {
	case primary == "" && taker != "":
		cause = "none is designated"
		hint = ""
		command = "marsadm primary " + res
		at = taker
	case primary == "":
		cause = "none is designated"
		hint = ". The action shows why no member has a healthy copy"
		command = "marsadm status " + res
	case x.Silent(primary):
		cause = primary + " is unreachable"
		hint = ""
		command = "systemctl start marsd"
		at = primary
		if taker != "" {
			hint = ". If " + primary + " stays down, fail over on " + taker + ": marsadm failover " + res
		}
	case !x.is(schema.IsPrimary, primary):
		cause = primary + " is not ready"
		hint = ". The action shows what " + primary + " is waiting for"
		command = "marsadm why " + res
		at = primary
	case r.Owner != "" && !r.Writes && !r.Waits && !isSource:
		cause = "the source of its migration on " + cmp.Or(source.Host, primary) + " has not stopped"
		hint = ". The action shows where the device is open. Stop the guest on one of the two nodes"
		command = "marsadm status " + res
	case r.Stalled:
		hint += ". If " + primary + " reports no problem, check that large packets reach it (MTU)"
	}
	f := x.Add(condDeviceWaits, link, "member", r.Host, "cause", cause, "hint", hint, "command", command, "at", at)
	if r.OpenCount > 0 {
		f.Worse(Critical)
	}
}

// findReadOnlyAttachment reports users of the primary's own device while a remote attachment has the right to write.
func findReadOnlyAttachment(x *finder, stopUsers func(host string) string) {
	primary := x.Designated()
	if remote.Serving(x.Tree, x.Res).Writer == 0 || schema.OpenCount.Of(x.Res, primary).Get(x.Tree) == 0 ||
		remote.IsDisklessClient(x.Tree, x.Res, primary) || x.Silent(primary) {
		return
	}
	cause := "another node has had the right to write meanwhile"
	if o, ok := remote.Writer(x.Tree, x.Res); ok {
		cause = o.Host + " has the right to write"
	}
	x.Add(condDeviceReadOnly, schema.Serving.Of(x.Res, primary).Path, "member", primary, "cause", cause, "command", stopUsers(primary))
}

// IsAboutAttachment reports whether a condition is about remote attachments.
func IsAboutAttachment(name string) bool {
	return attachmentConditions.has(name)
}
