package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/internal/model/refusal"
	"mars/cluster/internal/model/service"
	"mars/internal/format/schema"
	"mars/internal/format/servicespec"
)

// missingAllowance returns the words that the setting allow-services has to get. An invitation counts only for a node
// that has neither the option nor the setting.
func (r *run) missingAllowance() (missing []string) {
	wanted := r.AllowServices
	_, hasSetting := r.settings.values[servicespec.AllowanceSetting]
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

// allowance returns the words of that setting after the setup.
func (r *run) allowance() []string { return slices.Concat(r.settings.allowed, r.missingAllowance()) }

func (r *run) allowanceLine() string {
	return servicespec.AllowanceSetting + " = " + strings.Join(r.missingAllowance(), " ")
}

func (r *run) inspectAllowance(context.Context) (string, error) {
	if _, err := servicespec.ParseAllowance(r.allowance()); err != nil {
		return "", refusal.Usage("%s: %v", servicespec.AllowanceSetting, err)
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
