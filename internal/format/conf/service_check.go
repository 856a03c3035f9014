package conf

import (
	"fmt"
	"slices"

	"mars/internal/format/input"
)

// The directories of the programs that the administrator has installed. They differ, so that no key can run a drill
// program on production.
const (
	CheckDir = "/etc/mars/checks" // health checks
	DrillDir = "/etc/mars/drills" // drill programs
)

var plainCheck = input.Pattern(`^\w[\w.-]{0,63}$`)

// ParseCheckName checks the name of a health check. It is a plain file name, so that the cluster can run only what the
// node has installed for that purpose.
func ParseCheckName(text string) (string, error) { return ParseProgramName(text, CheckDir) }

// ParseDrillName checks the name of a drill program in the same way.
func ParseDrillName(text string) (string, error) { return ParseProgramName(text, DrillDir) }

// ParseProgramName checks the name of a program in a directory.
func ParseProgramName(text, dir string) (string, error) {
	if !plainCheck().MatchString(text) {
		return "", fmt.Errorf("%.80q is no name of a program in %s; give neither a path nor arguments", text, dir)
	}
	return text, nil
}

// RefuseSwitch refuses a new name of a program that is meant to turn a setting on. Stored names stay valid.
func RefuseSwitch(name string) error {
	if slices.Contains([]string{"on", "yes", "true"}, input.Key(name)) {
		return fmt.Errorf("%q is no name of a program; name one, such as postgresql", name)
	}
	return nil
}
