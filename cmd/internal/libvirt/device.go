package libvirt

import (
	"context"
	"fmt"
	"slices"
	"time"

	"mars/cluster/admin"
)

// patient limits each wait, for example for a replica that lags.
var patient = admin.Options{Timeout: 2 * time.Minute}

// acquire returns when the devices of a resource are here. An incoming guest still runs on another host.
func (h Hook) acquire(ctx context.Context, resource string, incoming bool) error {
	st, silent, err := h.currentStatus(ctx, resource)
	if err != nil {
		return err
	}
	shared := false // with another user on this host
	for _, o := range st.Openings {
		switch {
		case o.Host != st.Host && incoming:
		case o.Host != st.Host:
			return inUse(st, o.Host, slices.Contains(silent, o.Host))
		case o.OpenCount > 0 && !incoming:
			shared = true
		default: // left by a crash; it may have lost the right to write
			if _, err := h.Admin.CloseDevice(ctx, resource, patient); err != nil {
				return err
			}
		}
	}
	follows, chosen, err := h.Admin.Follow(ctx, resource)
	if err != nil {
		return err
	}
	staysAway := chosen && !follows && st.Primary != "" && st.Primary != st.Host
	if !incoming && !shared && !staysAway && slices.Contains(st.Members, st.Host) {
		return h.promote(ctx, st)
	}
	if _, err = h.Admin.OpenDevice(ctx, resource, admin.OpenDeviceOptions{Options: patient, Migrate: incoming}); err == nil && !chosen {
		_, err = h.Admin.SetFollow(ctx, resource, true, patient)
	}
	return err
}

// currentStatus asks the peers if one can have taken over while this host was down, or can have closed its device.
func (h Hook) currentStatus(ctx context.Context, resource string) (st admin.Status, silent []string, err error) {
	if st, err = h.Admin.Status(ctx, resource, patient); err == nil && len(st.Unheard)+len(st.Openings) > 0 {
		if silent, err = h.Admin.WaitCluster(ctx, admin.WaitClusterOptions{Options: patient, Resources: []string{resource}}); err == nil {
			st, err = h.Admin.Status(ctx, resource, patient)
		}
	}
	return st, silent, err
}

// inUse refuses a start beside the opening of another host. Even without users, a guest can be about to start there.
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

// promote makes a planned handover. Unlike an opening, that works with older releases and without a primary.
func (h Hook) promote(ctx context.Context, st admin.Status) (err error) {
	if st.Primary != st.Host {
		_, err = h.Admin.Primary(ctx, st.Resource, admin.PrimaryOptions{Options: patient})
	}
	if err == nil {
		err = h.Admin.Wait(ctx, st.Resource, "is-device", patient)
	}
	if err == nil { // waits until the right to write has returned from the last opening
		_, err = h.Admin.CloseDevice(ctx, st.Resource, patient)
	}
	return err
}

// release closes the opening of this host, unless it has other users.
func (h Hook) release(ctx context.Context, resource string) error {
	st, err := h.Admin.Status(ctx, resource, patient)
	if slices.ContainsFunc(st.Openings, func(o admin.OpeningStatus) bool { return o.Host == st.Host }) {
		_, err = h.Admin.CloseDevice(ctx, resource, patient)
	}
	return err
}
