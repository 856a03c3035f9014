package rules

import (
	"fmt"

	"mars/cluster/model/exclusion"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/cluster/model/service"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file has the checks of CheckPrimary that protect the users of open devices.

// checkForwarding returns the primary, or why it cannot serve a new attachment.
func checkForwarding(t symlinktree.Reader, r symlinktree.Resource) (primary string, err error) {
	primary, ok := schema.Primary.Of(r).Lookup(t)
	switch {
	case !ok || !schema.IsPrimary.Of(r, primary).Get(t):
		return "", refusal.New(fmt.Sprintf("marsadm primary %s on a member", r), "it has no primary")
	case schema.IsEmergency.Of(r, primary).Get(t):
		return "", refusal.New("free space on "+primary, "its primary %s is in emergency mode", primary)
	}
	return primary, nil
}

// checkOpenDevices refuses a handover that running users would notice, because they would see other content, lose their
// connection or wait for long. A handover without users warns of the content, and waits for the rest.
func checkOpenDevices(t symlinktree.Reader, r symlinktree.Resource, to string) error {
	primary, err := checkForwarding(t, r)
	if err != nil {
		return err
	}
	if err := checkContent(t, r, to); err != nil {
		return err
	}
	if err := CheckServiceCanFollow(t, r, primary, to); err != nil {
		return err
	}
	if _, err := CheckPositions(t, r, primary, to); err != nil {
		return err
	}
	serving := remote.Serving(t, r)
	for _, o := range remote.Attachments(t, r) {
		if o.NeedsLineTo(to) && o.State.Unreached && serving.To == to && o.State.Probed == serving.Began {
			return refusal.New("repair the network between them", "the device is open on %s, which cannot reach %s", o.Host, to)
		}
	}
	switch missing := MissingSize(t, r, to); {
	case missing != "":
		return refusal.New(fmt.Sprintf("marsadm why %s", r), "%s", missing)
	case schema.ReplayDelay.Of(r, to).Get(t) > 0:
		return refusal.New(fmt.Sprintf("marsadm set-replay-delay %s 0", r), "replay is delayed on %s", to)
	case schema.Serving.Of(r, to).Get(t).Stops:
		return refusal.New("repeat the command when it runs again", "marsd on %s stops", to)
	case TemplatesMove(t, r), service.IsActive(t, r, primary):
		return refusal.New(fmt.Sprintf("marsadm primary %s stops and starts them", r), "its services move with the primary role")
	}
	return checkRunning(t, r, exclusion.Handover, AllowsHandover)
}

// checkContent refuses a copy that a scrub has found different.
func checkContent(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if member.Read(t, r, host).Has(member.WrongContent) {
		return refusal.New(fmt.Sprintf("marsadm verify --repair %s", r), "a scrub has found the copy of %s different", host)
	}
	return nil
}
