package transport

import (
	"crypto/x509"
	"fmt"

	"mars/internal/sys/build"
)

// releaseFormat is the organizational unit in the certificate of a node. So both sides of each connection know the
// release of the other one before its first request.
const releaseFormat = "marsd level %d version %s"

// maxVersionLength limits the text that a peer can put into the messages of this node.
const maxVersionLength = 64

// ownRelease returns the organizational unit of this program.
func ownRelease() string { return fmt.Sprintf(releaseFormat, build.Level, build.Version()) }

// readRelease sets the fields that describe the program of a node. They stay zero if its certificate does not tell.
func (c *Credential) readRelease(leaf *x509.Certificate) {
	c.Serial = leaf.SerialNumber.String()
	for _, unit := range leaf.Subject.OrganizationalUnit {
		var level int
		var version string
		if _, err := fmt.Sscanf(unit, releaseFormat, &level, &version); err == nil {
			c.Level, c.Version = level, version[:min(len(version), maxVersionLength)]
		}
	}
}
