package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/model/exclusion"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The code in remote*.go checks the commands for remote attachments, so that no two nodes write to a device in
// conflict. role*.go checks each handover.

// Bounds of the pause of a live handover.
const (
	DefaultMaxPause = remote.DefaultMaxPause
	MinMaxPause     = 500 * time.Millisecond // the change of the primary role alone can take half of that
)

// ReturnAfter is the time within which the next primary has to serve all diskless clients. Otherwise it hands the
// primary role back.
const ReturnAfter = 20 * time.Second

// CheckOpen refuses a new attachment on host. A successor is allowed beside one other user, and a reader beside any.
func CheckOpen(t symlinktree.Reader, r symlinktree.Resource, host string, order schema.Attachment) error {
	if trust.StandingOf(t, host) != trust.Member {
		return refusal.New("open it on another node", "%s is no full member of the cluster", host)
	}
	primary, err := checkForwarding(t, r)
	if err != nil {
		return err
	}
	var disklessClients, users []string
	for _, o := range remote.Attachments(t, r) {
		disklessClients = append(disklessClients, o.Host)
		if !o.ReadOnly {
			users = append(users, o.Host)
		}
	}
	for _, m := range symlinktree.Members(t, r) {
		switch {
		case schema.OpenCount.Of(r, m).Get(t) == 0 || slices.Contains(disklessClients, m):
		case m == host && (m != primary || remote.Serving(t, r).Writer != 0):
			return refusal.InUse.New("stop these users first", "the users of the device on %s have not seen the writes of other nodes", m)
		case m == primary && m != host:
			users = append(users, m)
		}
	}
	switch names := strings.Join(users, " and "); {
	case order.ReadOnly || len(users) == 0:
	case len(users) > 1:
		return refusal.InUse.New(fmt.Sprintf("finish that migration, then: marsadm close-device %s on its source", r), "the device is open on %s", names)
	case !order.Migrate:
		return refusal.InUse.New(fmt.Sprintf("stop its users, then marsadm close-device %s there; for a live migration: --migrate", r),
			"the device is open on %s", names)
	default:
		if err := CheckSource(t, r, users[0]); err != nil {
			return err
		}
		if err := checkGuests(t, r, users[0], host, order.Owner); err != nil {
			return err
		}
	}
	return checkRunning(t, r, exclusion.Handover, func(op exclusion.Operation) bool { return op.Kind != exclusion.Rewind })
}

// CheckSource refuses a migration from a mounted file system, which would lose its writes.
func CheckSource(t symlinktree.Reader, r symlinktree.Resource, source string) error {
	o, _ := remote.AttachmentOn(t, r, source)
	if users := cmp.Or(o.State.Users, schema.DeviceUsers.Of(r, source).Get(t)); schema.HasFileSystem(users) {
		return refusal.InUse.New(fmt.Sprintf("umount it there, then marsadm open-device %s; to move only the primary role: marsadm primary %[1]s --live", r),
			"a file system cannot migrate, and the device on %s is %s", source, users)
	}
	return nil
}

// IsFollowed reports whether the primary role follows a remote attachment that writes. The role does not return to
// clients that a live handover has left behind, nor to a replica that is being moved away.
func IsFollowed(t symlinktree.Reader, r symlinktree.Resource, o remote.Attachment) bool {
	_, leaves := schema.Placed.Of(r).Get(t).Replacing(o.Host)
	return schema.Follow.Of(r).Get(t) && !leaves && !o.Auto && !o.Closing && schema.Disk.Of(r, o.Host).Exists(t)
}
