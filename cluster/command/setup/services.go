package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/ops"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
)

// missingAllowance returns the entries that setup has to add to the setting allow-services. It uses the entries of an
// invitation only if the node has neither the option nor the setting.
func (r *run) missingAllowance() (missing []string) {
	wanted := r.AllowServices
	_, hasSetting := r.settings.values[conf.AllowanceSetting]
	if len(wanted) == 0 && !hasSetting && r.invitation != nil {
		wanted = r.invitation.AllowServices
	}
	for _, word := range wanted {
		if !slices.Contains(r.settings.allowed, word) && !slices.Contains(missing, word) {
			missing = append(missing, word)
		}
	}
	return missing
}

// allowance returns the entries that allow-services has after the setup.
func (r *run) allowance() []string { return slices.Concat(r.settings.allowed, r.missingAllowance()) }

func (r *run) allowanceLine() string {
	return conf.AllowanceSetting + " = " + strings.Join(r.missingAllowance(), " ")
}

func (r *run) inspectAllowance(context.Context) (string, error) {
	if _, err := conf.ParseAllowance(r.allowance()); err != nil {
		return "", refusal.Usage("%s: %v", conf.AllowanceSetting, err)
	}
	if len(r.missingAllowance()) == 0 {
		return "", nil
	}
	return fmt.Sprintf(`add "%s" to %s`, r.allowanceLine(), r.settings.file), nil
}

func (r *run) addAllowance(context.Context) error {
	return appendLine(r.settings.file, r.allowanceLine())
}

// daemonHasAllowance reports whether marsd has started with the setting.
func (r *run) daemonHasAllowance() bool {
	return schema.Allowance.Of(r.node).Get(r.s.Tree) == service.AllowanceDigest(r.allowance())
}

// onlyAddsSettings reports whether the command does nothing but allow services or add notifications on a node that has
// no pool, for example because the node was set up by hand.
func (r *run) onlyAddsSettings() bool {
	describesNode := r.Group != "" || r.Dir != "" || r.Site != "" || r.Address != "" || r.LogSize != 0
	concernsCluster := r.Join != "" || len(r.Invite) > 0 || r.Archive != ops.ArchiveTarget{}
	addsSettings := len(r.AllowServices) > 0 || len(r.Notify) > 0 || r.NotifyHeartbeat != ""
	return addsSettings && len(r.settings.pools) == 0 && !describesNode && !concernsCluster
}

func (r *run) inspectReload(context.Context) (string, error) {
	switch {
	case !r.inCluster():
		return "", needsPlace()
	case r.daemonHasAllowance():
		return "", nil
	}
	return "reload marsd with these settings", nil
}

func (r *run) reloadDaemon(ctx context.Context) error {
	return r.call(ctx, "systemctl", "reload-or-restart", unit)
}
