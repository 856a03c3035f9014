package cli

import (
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/format/schema"
)

// Every member can name the units of a resource. So a node starts and stops a unit only if it has a template for it, or
// its own administrator has named it.

// checksUnits reports whether marsd has allowed the units from before an upgrade. Until then all units are allowed.
func (j *job) checksUnits() bool { return schema.UnitsChecked.Of(j.Node).Get(j.Tree) }

// allowUnits returns the changes that allow those of the units on this node that have no template.
func (j *job) allowUnits(units ...string) ([]change.Op, error) {
	if !j.checksUnits() {
		return nil, nil
	}
	var plain []string
	for _, unit := range slices.Compact(units) {
		if has, err := j.engine().HasTemplate(unit, j.templateVars()); err != nil {
			return nil, err
		} else if !has && unit != "" {
			plain = append(plain, unit)
		}
	}
	link := schema.AllowedUnits.Of(j.Res, j.Node)
	if len(plain) == 0 && link.Exists(j.Tree) {
		return []change.Op{change.Unlink(link.Path)}, nil
	} else if len(plain) == 0 {
		return nil, nil
	}
	if others := rules.PeersOf(j.Tree, string(j.Res), j.Node); len(others) > 0 {
		j.Warn("there is no template for %s, so each member has to allow that: run the same command on %s",
			rules.Words(plain), rules.Words(others))
	}
	return []change.Op{change.Set(link.To(plain))}, nil
}

// checkAllowed returns an error unless this node may start and stop a unit for the resource.
func (j *job) checkAllowed(unit string) error {
	has, err := j.engine().HasTemplate(unit, j.templateVars())
	if err != nil || has || !j.checksUnits() || slices.Contains(schema.AllowedUnits.Of(j.Res, j.Node).Get(j.Tree), unit) {
		return err
	}
	start, stop := rules.Units(j.Tree, j.Res)
	hint := fmt.Sprintf("if it is the right one, on %s: marsadm set-systemd-unit %s %s %s",
		j.Node, j.Res, input.ShellWord(start), input.ShellWord(stop))
	return refusal.New(hint, "the unit %s has no template here, and was not named on this node", unit)
}
