package schema

// The links by which join-resource and add-volume recognise a disk that has only data of their resource.
var (
	CompareRequest = ofHostResource("local-H/compare-disk-R", jsonType[DiskQuestion]("JSON object"), by("join-resource, add-volume"), Request,
		"ask the primary of R whether this disk was seeded from it; since version 0.8")
	CompareAnswer = ofHostResource("local-H/compared-disk-R", jsonType[DiskAnswer]("JSON object"), marsd, 0,
		"the answer; since version 0.8")
	FormerDisks = ofHostResource("local-H/former-disks-R", jsonType[[]string]("JSON array"), by("leave-resource"), 0,
		"digests of samples of the disks with which H has left R; since version 0.8")
)

// DiskQuestion names a disk of this node that is to become a replica of a volume.
type DiskQuestion struct {
	Token  string `json:"token"`
	Volume string `json:"volume,omitempty"`
	Path   string `json:"path"`
}

// DiskAnswer is the answer to the DiskQuestion with the same token.
type DiskAnswer struct {
	Token  string `json:"token"`
	Seeded bool   `json:"seeded,omitempty"` // the disk has an earlier content of the volume
	Error  string `json:"error,omitempty"`  // why that is unknown
}

// WithError returns the answer with the cause of a failure, shortened to fit into a link.
func (a DiskAnswer) WithError(err error) DiskAnswer {
	a.Error = shortLine(err.Error())
	return a
}
