package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/internal/format/conf"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// notifications are the values of the settings notify and notify-heartbeat.
type notifications struct {
	Words     []string `json:"words,omitempty"`
	Heartbeat string   `json:"heartbeat,omitempty"`
}

func (n notifications) destinations() ([]conf.Destination, error) {
	return conf.ParseDestinations(n.Words, n.Heartbeat)
}

// withoutPrograms returns what an invitation passes on. A program would let one node execute something on another.
func (n notifications) withoutPrograms() notifications {
	n.Words = lists.Filter(n.Words, func(word string) bool { return !strings.HasPrefix(word, "/") })
	return n
}

// readNotifications returns the present settings, which an earlier step can have changed.
func (r *run) readNotifications() (n notifications, err error) {
	lines, err := conf.ReadFile(r.settings.file)
	for _, l := range lines {
		switch l.Name {
		case conf.NotifySetting:
			n.Words = append(n.Words, conf.SplitDestinations(l.Value)...)
		case conf.HeartbeatSetting:
			n.Heartbeat = l.Value
		}
	}
	return n, err
}

// takesInvited reports whether the node gets the destinations of its invitation: only if it has no such settings yet.
func (r *run) takesInvited() bool {
	_, hasWords := r.settings.values[conf.NotifySetting]
	_, hasHeartbeat := r.settings.values[conf.HeartbeatSetting]
	return r.invitation != nil && len(r.invitation.Notify) > 0 && !hasWords && !hasHeartbeat
}

// missingNotifications returns the part of wanted that the settings lack.
func (r *run) missingNotifications(wanted notifications) (missing notifications, err error) {
	have, err := r.readNotifications()
	if err != nil {
		return missing, err
	}
	for _, word := range wanted.Words {
		if !slices.Contains(have.Words, word) && !slices.Contains(missing.Words, word) {
			missing.Words = append(missing.Words, word)
		}
	}
	if wanted.Heartbeat != have.Heartbeat {
		missing.Heartbeat = wanted.Heartbeat
	}
	if _, err := conf.ParseDestinations(append(have.Words, missing.Words...), have.Heartbeat); err != nil {
		return missing, refusal.New("correct that setting"+thenRepeat, "%s: %s: %v", r.settings.file, conf.NotifySetting, err)
	}
	return missing, nil
}

func (r *run) inspectNotify(context.Context) (string, error) {
	given := notifications{r.Notify, r.NotifyHeartbeat}
	if _, err := given.destinations(); err != nil {
		return "", refusal.Usage("--%s: %v", conf.NotifySetting, err)
	}
	missing, err := r.missingNotifications(given)
	if err != nil {
		return "", err
	}
	list, err := missing.destinations()
	names := lists.Map(list, conf.Destination.String)
	if r.takesInvited() {
		names = slices.Concat(r.invitation.Notify, names)
	}
	if len(names) == 0 {
		return "", err
	}
	return fmt.Sprintf("add notifications for %s to %s", strings.Join(names, ", "), r.settings.file), err
}

// addNotify makes the file private before it gets a URL.
func (r *run) addNotify(context.Context) error {
	wanted, err := r.invitedNotifications()
	if err != nil {
		return err
	}
	wanted.Words = append(wanted.Words, r.Notify...)
	wanted.Heartbeat = cmp.Or(r.NotifyHeartbeat, wanted.Heartbeat)
	missing, err := r.missingNotifications(wanted)
	if err != nil {
		return err
	}
	list, err := missing.destinations()
	if err != nil || len(list) == 0 {
		return err
	}
	if slices.ContainsFunc(list, conf.Destination.IsURL) {
		if err := os.Chmod(r.settings.file, 0o600); err != nil {
			return err
		}
	}
	var lines []string
	if len(missing.Words) > 0 {
		lines = append(lines, conf.NotifySetting+" = "+strings.Join(missing.Words, " "))
	}
	if missing.Heartbeat != "" {
		lines = append(lines, conf.HeartbeatSetting+" = "+missing.Heartbeat)
	}
	err = appendLine(r.settings.file, strings.Join(lines, "\n"))
	if refusal.Hint(err) != "" { // that hint quotes the lines
		return refusal.New("add the setting "+conf.NotifySetting+" yourself", "%v", err)
	}
	return err
}

// notifyPurpose keeps the sealed destinations apart from the sealed targets.
const notifyPurpose = "notify"

// sealNotifications returns the names of the destinations for an invitation, and the destinations in encrypted form.
func (r *run) sealNotifications() (names []string, sealed []byte, err error) {
	have, err := r.readNotifications()
	if err != nil {
		return nil, nil, err
	}
	passed := have.withoutPrograms()
	list, err := passed.destinations()
	if err != nil || len(list) == 0 {
		return nil, nil, err
	}
	sealed, err = r.seal(passed, notifyPurpose)
	return lists.Map(list, conf.Destination.String), sealed, err
}

// invitedNotifications works only after the join, which brings the cluster secret.
func (r *run) invitedNotifications() (n notifications, err error) {
	if !r.takesInvited() {
		return n, nil
	}
	text, err := r.unseal(r.invitation.SealedNotify, notifyPurpose)
	if err != nil {
		return n, err
	}
	if json.Unmarshal(text, &n) != nil {
		r.warn("the cluster secret has changed, so the notifications of the invitation cannot be read: marsadm setup --notify adds them")
		return notifications{}, nil
	}
	return n.withoutPrograms(), nil
}

// daemonNotifies returns a test of whether marsd has published all destinations of the settings.
func (r *run) daemonNotifies() (func(*symlinktree.Snapshot) (bool, string), error) {
	have, err := r.readNotifications()
	if err != nil {
		return nil, err
	}
	list, err := have.destinations()
	return func(t *symlinktree.Snapshot) (bool, string) {
		published := message.PublishedNotices(t, r.node)
		return !slices.ContainsFunc(list, func(d conf.Destination) bool { return published[d.ID].Name == "" }), seeJournal
	}, err
}

func (r *run) inspectNotifyReload(context.Context) (string, error) {
	notifies, err := r.daemonNotifies()
	if err != nil {
		return "", err
	}
	missing, err := r.missingNotifications(notifications{r.Notify, r.NotifyHeartbeat})
	if err != nil {
		return "", err
	}
	done, _ := notifies(r.s.Tree.Snapshot())
	if done && missing.Words == nil && missing.Heartbeat == "" && !r.takesInvited() {
		return "", nil
	}
	return "reload marsd with these notifications", nil
}

func (r *run) reloadForNotify(ctx context.Context) error {
	notifies, err := r.daemonNotifies()
	if err != nil {
		return err
	}
	if err := r.reloadDaemon(ctx); err != nil {
		return err
	}
	return r.s.Await(ctx, r.node, "marsd has the destinations", nil, notifies)
}
