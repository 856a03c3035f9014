package csi

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mars/cluster/admin"
	"mars/internal/format/input"
	"mars/internal/format/value"
)

// parameters are the settings of a StorageClass, parsed and completed with the defaults of the cluster.
type parameters struct {
	Copies    int
	Pool      string          `json:",omitzero"`
	Spread    string          `json:",omitzero"`
	SyncMode  value.SyncMode  `json:",omitzero"`
	Retention admin.Retention `json:",omitzero"`
	MaxLoss   string          // see parseMaxLoss

	ReplaceAfter time.Duration `json:",omitzero"`
	BlockSize    int64         `json:",omitzero"` // only from the defaults
	Access       access        `json:",omitzero"`

	AutoFailover  bool          `json:",omitzero"`
	FailoverAfter time.Duration `json:",omitzero"`
	DropAfter     time.Duration `json:",omitzero"` // only from the defaults
	MinCopies     int           `json:",omitzero"`
}

// access tells on which nodes the pods of a volume can run.
type access string

const (
	local      access = ""           // on a node with a replica, which becomes the primary
	anywhere   access = "anywhere"   // on any node, which attaches the device remotely
	migratable access = "migratable" // likewise, and with a raw block volume on two nodes for a live migration
)

func parseAccess(text string) (access, error) {
	switch a := access(input.Key(text)); a {
	case local, "local":
		return local, nil
	case anywhere, migratable:
		return a, nil
	}
	return local, fmt.Errorf("%q is not local, anywhere or migratable", text)
}

// volumeContext returns the parameters that the nodes need.
func (p parameters) volumeContext() map[string]string {
	attributes := map[string]string{keyMaxLoss: p.MaxLoss}
	if p.Access != local {
		attributes[keyAccess] = string(p.Access)
	}
	return attributes
}

const (
	keyMaxLoss   = "maxLoss" // also in the context of a volume
	keyAccess    = "access"  // also in the context of a volume
	keyRetention = "retention"
	// sidecarPrefix begins the parameters that the sidecars add or read.
	sidecarPrefix = "csi.storage.k8s.io/"
)

func parseParameters(given map[string]string) (parameters, error) {
	p := parameters{Copies: 2, MaxLoss: "0s"}
	for key, text := range given {
		if input.Lookup(given, strings.ToLower(key)) != text {
			return p, invalid("parameter %s is given twice, with different values", key)
		}
		if err := p.set(key, text); err != nil {
			return p, invalid("parameter %s: %v", key, err)
		}
	}
	switch {
	case p.SyncMode.Members >= p.Copies:
		return p, invalid("syncMode %s needs at least %d copies", p.SyncMode, p.SyncMode.Members+1)
	case p.Retention.Keep == 0 && p.Retention.MaxSize != 0:
		return p, invalid("the parameter retentionSize needs a retention")
	}
	return p, p.checkFailover()
}

// failoverLoss returns the RPO limit of automatic failover. It is 0 in synchronous mode, or if maxLoss is no duration.
func (p parameters) failoverLoss() time.Duration {
	if loss, _ := parseMaxLoss(p.MaxLoss); loss.limit != nil && !p.SyncMode.IsSynchronous() {
		return *loss.limit
	}
	return 0
}

// The lowest values that set-auto-failover takes. The driver checks them before it makes disks.
const minFailoverLoss, minFailoverAfter = 2 * time.Second, 3 * time.Second

func (p parameters) checkFailover() error {
	switch {
	case !p.AutoFailover && (p.FailoverAfter != 0 || p.MinCopies != 0):
		return invalid("the parameters failoverAfter and minCopies need autoFailover")
	case !p.AutoFailover:
	case p.Copies < 2:
		return invalid("autoFailover needs at least 2 copies")
	case p.MaxLoss == "manual":
		return invalid("maxLoss manual forbids autoFailover")
	case !p.SyncMode.IsSynchronous() && p.failoverLoss() < minFailoverLoss:
		return invalid("autoFailover needs syncMode sync, or a duration of at least %v as maxLoss", minFailoverLoss)
	case p.FailoverAfter != 0 && p.FailoverAfter < minFailoverAfter:
		return invalid("failoverAfter must be at least %v", minFailoverAfter)
	case p.MinCopies > 1 && (!p.SyncMode.IsSynchronous() || p.MinCopies > p.SyncMode.Members+1):
		return invalid("minCopies %d needs syncMode sync,%d", p.MinCopies, p.MinCopies-1)
	}
	return nil
}

// checkSpareCopy refuses the default of minCopies if the failure of one copy would block commits.
func (p parameters) checkSpareCopy() error {
	needed := p.SyncMode.Members + 1
	if !p.AutoFailover || !p.SyncMode.IsSynchronous() || p.MinCopies > 0 || p.Copies > needed {
		return nil
	}
	return invalid("with %[1]d copies, one failure blocks all commits in spite of autoFailover. Set copies to %[2]d, or choose: "+
		"with minCopies %[1]d commits wait while a copy is down, also after a failover; "+
		"with minCopies %[3]d they go on with fewer copies, and a further failure can lose them", needed, needed+1, needed-1)
}

func (p *parameters) set(key, text string) (err error) {
	switch input.Key(key) {
	case "copies":
		if p.Copies, err = input.Count(text); err != nil || p.Copies < 1 {
			return fmt.Errorf("%q is not a positive number", text)
		}
	case "pool":
		p.Pool = text
	case "spread":
		p.Spread = text
	case "replaceafter":
		p.ReplaceAfter, err = input.Span(text)
	case "syncmode":
		p.SyncMode, err = input.SyncMode(text)
	case keyRetention:
		p.Retention.Keep, err = input.Span(text)
	case "retentionsize":
		p.Retention.MaxSize, err = input.Size(text, input.Binary)
	case keyAccess:
		p.Access, err = parseAccess(text)
	case "maxloss":
		p.MaxLoss, err = storedMaxLoss(text)
	case "autofailover":
		p.AutoFailover, err = input.Switch(text)
	case "failoverafter":
		p.FailoverAfter, err = input.Span(text)
	case "mincopies":
		p.MinCopies, err = input.Count(text)
	default:
		if !strings.HasPrefix(key, sidecarPrefix) {
			return errors.New("unknown; there are copies, pool, spread, replaceAfter, syncMode, retention, retentionSize, maxLoss, access, " +
				"autoFailover, failoverAfter and minCopies")
		}
	}
	return err
}

// lossLimit tells which forced failovers a volume allows.
type lossLimit struct {
	manual bool           // none
	limit  *time.Duration // as admin.FailoverOptions.MaxLoss
}

// parseMaxLoss reads an RPO limit: a duration, "any" or "manual". An empty text allows no known loss.
func parseMaxLoss(text string) (lossLimit, error) {
	if word := input.Key(text); word == "any" || word == "manual" {
		return lossLimit{manual: word == "manual"}, nil
	}
	limit, err := input.SpanIn(cmp.Or(text, "0"), time.Second)
	if err != nil {
		return lossLimit{}, fmt.Errorf("%w; there are also any and manual", err)
	}
	return lossLimit{limit: &limit}, nil
}

// storedMaxLoss returns the text for the context of a volume, which older drivers read with time.ParseDuration. A text
// that they accept stays, because a repeated request has to equal the one that they have stored.
func storedMaxLoss(text string) (string, error) {
	loss, err := parseMaxLoss(text)
	if loss.limit == nil {
		return input.Key(text), err
	}
	if _, err := time.ParseDuration(cmp.Or(text, "0")); err != nil {
		text = input.FormatDuration(*loss.limit)
	}
	return text, nil
}

// Sizes of volumes, in bytes.
const (
	sizeUnit    = 4096
	defaultSize = 1 << 30
)

// minSizes has the supported file systems, with the smallest device that they take.
var minSizes = map[string]int64{"ext4": 8 << 20, "xfs": 300 << 20}

// fsType returns the file system of a capability, "" for a raw block volume.
func fsType(c *csi.VolumeCapability) string {
	if c.GetMount() == nil {
		return ""
	}
	return cmp.Or(c.GetMount().FsType, "ext4")
}

func readerOnly(c *csi.VolumeCapability) bool {
	return c.GetAccessMode().GetMode() == csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY
}

// shared reports whether a capability is ReadWriteMany.
func shared(c *csi.VolumeCapability) bool {
	return c.GetAccessMode().GetMode() == csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER
}

// checkCapabilities refuses uses that a volume does not support. attributes are its parameters or its context.
func checkCapabilities(attributes map[string]string, list ...*csi.VolumeCapability) error {
	if len(list) == 0 || slices.Contains(list, nil) {
		return required("volume capability", "")
	}
	a, err := parseAccess(input.Lookup(attributes, keyAccess))
	if err != nil {
		return invalid("parameter %s: %v", keyAccess, err)
	}
	for _, c := range list {
		switch mode := c.GetAccessMode().GetMode(); {
		case shared(c) && (a != migratable || c.GetBlock() == nil):
			return invalid("the access mode %s is not supported: use ReadWriteOnce or ReadWriteOncePod. "+
				"For live migration, use volumeMode Block and a StorageClass with access: migratable", mode)
		case mode != csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER && !readerOnly(c) && !shared(c):
			return invalid("the access mode %s is not supported: use ReadWriteOnce or ReadWriteOncePod", mode)
		case c.GetBlock() == nil && minSizes[fsType(c)] == 0:
			return invalid("the file system %q is not supported: use ext4 or xfs", fsType(c))
		}
	}
	return nil
}

// sizeIn returns the smallest size in a range that has at least the given bytes.
func sizeIn(r *csi.CapacityRange, least int64) (int64, error) {
	want, limit := r.GetRequiredBytes(), cmp.Or(r.GetLimitBytes(), input.MaxSize)
	if want < 0 || limit < 0 || want > input.MaxSize {
		return 0, invalid("the size is negative or too large")
	}
	want = cmp.Or(want, min(defaultSize, limit/sizeUnit*sizeUnit))
	size := (max(want, least, 1) + sizeUnit - 1) / sizeUnit * sizeUnit
	if size > limit {
		return 0, status.Errorf(codes.OutOfRange, "the volume needs %d bytes, and the limit is %d", size, limit)
	}
	return size, nil
}

// maxPlainName leaves room for the name of a snapshot in the path of a unix socket.
const maxPlainName = 48

// volumeID returns the name of the resource for a volume. A PersistentVolume and its resource have the same name.
func volumeID(name string) string {
	if len(name) <= maxPlainName && value.ValidName(name) == nil {
		return name
	}
	return hashedID(name)
}

// hashedPrefix begins each result of hashedID.
const hashedPrefix = "csi-"

// hashedID returns a name that is valid for resources, snapshots and records.
func hashedID(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return fmt.Sprintf("%s%x", hashedPrefix, sum[:10])
}
