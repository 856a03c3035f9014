package libvirt

import (
	"context"
	"fmt"
	"slices"
	"time"

	"mars/cluster/admin"
)

// patient sets the timeout of each wait, for example for a replica that lags.
var patient = admin.Options{Timeout: 2 * time.Minute}

// acquire returns when the devices of a resource are available on this host. An incoming guest still runs on another
// host.
func (h Hook) acquire(ctx context.Context, u users, incoming bool) error {
	st, silent, err := h.currentStatus(ctx, u.resource)
	if err != nil {
		return err
	}
	follows, chosen, err := h.Admin.Follow(ctx, u.resource)
	if err != nil {
		return err
	}
	// A planned handover only warns of a copy that differs, and libvirt shows no warning. With a remote attachment, the
	// primary role moves only to a healthy copy.
	differs := slices.ContainsFunc(st.Conditions, func(c admin.Condition) bool { return c.Name == "copy-differs" || c.Name == "copy-edited" })
	followOff := chosen && !follows
	primaryElsewhere := st.Primary != "" && st.Primary != st.Host
	staysAway := (followOff || differs) && primaryElsewhere
	s := start{users: u, st: st, silent: silent, incoming: incoming, setsFollow: !chosen,
		mayPromote: !incoming && !staysAway && slices.Contains(st.Members, st.Host)}
	if err := s.closeLeftover(ctx); err != nil {
		return err
	}
	if !slices.Contains(resourcesOf(u.guest.written()), u.resource) {
		// Without a primary that logs, the device cannot be opened read-only. Then the guest is treated like a writer.
		if err := s.forReading(ctx); admin.CodeOf(err) != admin.CodePrecondition {
			return err
		}
	}
	return s.forWriting(ctx)
}

// start has the facts that decide how a starting guest gets one of its resources.
type start struct {
	users
	st         admin.Status
	silent     []string
	incoming   bool
	mayPromote bool // this host may become primary by a planned handover
	setsFollow bool
}

// closeLeftover closes a remote attachment that a crash has left on this host. It may have lost the right to write.
func (s *start) closeLeftover(ctx context.Context) error {
	i := slices.IndexFunc(s.st.Openings, func(o admin.OpeningStatus) bool { return o.Host == s.st.Host && o.OpenCount == 0 })
	if i < 0 || len(s.others) > 0 {
		return nil
	}
	s.st.Openings = slices.Delete(s.st.Openings, i, i+1)
	_, err := s.hook.Admin.CloseDevice(ctx, s.resource, patient)
	return err
}

// forReading promotes this host only if the primary does not use the device. Otherwise it attaches the device
// read-only.
func (s *start) forReading(ctx context.Context) error {
	if s.mayPromote && len(s.st.Openings) == 0 && (s.st.Primary == s.st.Host || !slices.Contains(s.st.GuestHosts, s.st.Primary)) {
		if err := s.hook.promote(ctx, s.st); admin.CodeOf(err) != admin.CodeInUse {
			return err
		}
	}
	return s.open(ctx, admin.OpenDeviceOptions{ReadOnly: true})
}

func (s *start) forWriting(ctx context.Context) error {
	var own, other admin.OpeningStatus // own has another user on this host
	for _, o := range s.st.Openings {
		if o.Host == s.st.Host {
			own = o
		} else if !o.ReadOnly {
			other = o
		}
	}
	silent := slices.Contains(s.silent, other.Host)
	needsLive := len(s.st.Openings) > 0 && s.st.Primary != "" && s.st.Primary != s.st.Host
	switch {
	case own.Host != "" && (s.incoming || (own.Migrate && !own.Writes)):
		return fmt.Errorf("%s is in use on %s, and a migration needs exclusive access: stop its users first", s.resource, own.Host)
	case s.incoming:
		return s.migrate(ctx)
	case silent || (own.Host != "" && other.Migrate):
		return inUse(s.st, other.Host, silent)
	case s.mayPromote && own.Host == "" && other.Host == "" && !needsLive:
		return s.hook.promote(ctx, s.st)
	}
	err := s.open(ctx, admin.OpenDeviceOptions{}) // waits for the attachments that close by themselves
	if other.Host != "" && admin.CodeOf(err) == admin.CodeInUse {
		return inUse(s.st, other.Host, false)
	}
	return err
}

// migrate attaches the device while the source host still uses it. QEMU can write to the header of an image before it
// exits on the source, and would then wait for itself. So only a migration of raw disks has an owner. In any other, the
// first write takes the right to write.
func (s *start) migrate(ctx context.Context) error {
	if !slices.ContainsFunc(s.guest.written(), func(d disk) bool { return d.resource == s.resource && d.format != "raw" }) {
		return s.open(ctx, admin.OpenDeviceOptions{Migrate: true, Owner: s.guest.owner()})
	}
	if err := s.join(ctx); err != nil { // tells OpenDevice which guest migrates; the call "release" follows a failure
		return err
	}
	return s.open(ctx, admin.OpenDeviceOptions{Migrate: true})
}

func (s *start) open(ctx context.Context, o admin.OpenDeviceOptions) (err error) {
	o.Options = patient
	if _, err = s.hook.Admin.OpenDevice(ctx, s.resource, o); err == nil && s.setsFollow {
		_, err = s.hook.Admin.SetFollow(ctx, s.resource, true, patient)
	}
	return err
}

// currentStatus asks the peers first if one of them may have been promoted while this host was down, or may have closed
// its device.
func (h Hook) currentStatus(ctx context.Context, resource string) (st admin.Status, silent []string, err error) {
	if st, err = h.Admin.Status(ctx, resource, patient); err == nil && len(st.Unheard)+len(st.Openings) > 0 {
		if silent, err = h.Admin.WaitCluster(ctx, admin.WaitClusterOptions{Options: patient, Resources: []string{resource}}); err == nil {
			st, err = h.Admin.Status(ctx, resource, patient)
		}
	}
	return st, silent, err
}

// inUse refuses a start while another host has the device attached. Even if the device has no users, a guest can be
// about to start there.
func inUse(st admin.Status, host string, silent bool) error {
	command := fmt.Sprintf("marsadm close-device %s --host=%s", st.Resource, host)
	switch {
	case !silent:
		return fmt.Errorf("%s is in use on %s; if no guest runs there: %s", st.Resource, host, command)
	case host == st.Primary:
		command = fmt.Sprintf("marsadm failover %s on a member", st.Resource)
	default:
		command += " --force"
	}
	return fmt.Errorf("%s is in use on %s, which does not answer; if that host is switched off: %s", st.Resource, host, command)
}

// promote makes a planned handover. Unlike a remote attachment, a handover works without a primary.
func (h Hook) promote(ctx context.Context, st admin.Status) (err error) {
	if st.Primary != st.Host {
		_, err = h.Admin.Primary(ctx, st.Resource, admin.PrimaryOptions{Options: patient})
	}
	if err == nil {
		err = h.Admin.Wait(ctx, st.Resource, "is-device", patient)
	}
	if err == nil { // waits until the last attachment has returned the right to write
		_, err = h.Admin.CloseDevice(ctx, st.Resource, patient)
	}
	return err
}

// release closes the remote attachment of this host, unless other guests use it.
func (h Hook) release(ctx context.Context, u users) error {
	st, err := h.Admin.Status(ctx, u.resource, patient)
	if len(u.others) == 0 && slices.ContainsFunc(st.Openings, func(o admin.OpeningStatus) bool { return o.Host == st.Host }) {
		_, err = h.Admin.CloseDevice(ctx, u.resource, patient)
	}
	return err
}
