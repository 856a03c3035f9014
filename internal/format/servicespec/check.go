package servicespec

import (
	"fmt"

	"mars/internal/format/input"
)

// CheckDir has the health checks that the administrator has installed.
const CheckDir = "/etc/mars/checks"

var plainCheck = input.Pattern(`^\w[\w.-]{0,63}$`)

// ParseCheckName checks the name of a health check. It is a plain file name, so that the cluster can run only what the
// node has installed for that purpose.
func ParseCheckName(text string) (string, error) {
	if !plainCheck().MatchString(text) {
		return "", fmt.Errorf("%.80q is no name of a program in %s; give neither a path nor arguments", text, CheckDir)
	}
	return text, nil
}
