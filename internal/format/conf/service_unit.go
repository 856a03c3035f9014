package conf

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"mars/internal/format/input"
)

var (
	plainUnit = input.Pattern(`^\w[\w:.-]*(@([\w:.-]|\\x[0-9a-f]{2})+)?\.(service|socket|timer|target|path)$`)
	unitTypes = strings.Fields(".service .socket .timer .target .path .mount .automount .swap .device .slice .scope")
)

// withType adds .service to a name without a type, as systemctl does.
func withType(name string) string {
	if slices.Contains(unitTypes, path.Ext(name)) {
		return name
	}
	return name + ".service"
}

// ParseUnits returns the full names of a list of units, in its order.
func ParseUnits(text string) ([]string, error) {
	var units []string
	for _, word := range input.Words(text) {
		unit := withType(word)
		switch {
		case !plainUnit().MatchString(unit) || len(unit) > maxUnitName:
			return nil, fmt.Errorf("%.80q is no name of a service, socket, timer, target or path unit", word)
		case unit == "marsd.service":
			return nil, fmt.Errorf("%s has to run on each node", unit)
		case slices.Contains(units, unit):
			return nil, fmt.Errorf("%s is named twice", unit)
		}
		units = append(units, unit)
	}
	return units, nil
}
