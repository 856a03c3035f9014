package schema

// The checksum of each block of a disk.
var (
	Checksums = ofResource("resource-R/defaults/checksums", onUnlessOff, by("set-checksums"), Ours,
		"1: each member keeps a checksum for each block of its disk, and checks each read; since version 0.8")
	ChecksumsCovered = ofMember("resource-R/actual-H/checksums", jsonType[ChecksumCoverage]("JSON object"), marsd, Ours,
		"how much of the disk of H has checksums; missing while they are off, or the copy is not consistent; since version 0.8")
	ChecksumIndexFile = ofMember("resource-R/local-H/checksums-index", file, marsd, EndsWithMember,
		"the label and the directory of the [checksums](CHECKSUM-FORMAT.md)")
	ChecksumPagesFile = ofMember("resource-R/local-H/checksums", file, marsd, EndsWithMember,
		"the checksum of each block of the disk of H")
	ReplacedBlocksFile = ofMember("resource-R/local-H/replaced-blocks", file, marsd, EndsWithMember,
		"the content that healed blocks had before")
	OlderReplacedBlocksFile = ofMember("resource-R/local-H/replaced-blocks.1", file, marsd, EndsWithMember,
		"the previous `replaced-blocks`")
)

// ChecksumCoverage tells how much of a disk has checksums.
type ChecksumCoverage struct {
	Percent int64 `json:"percent"`            // rounded down
	NoSpace bool  `json:"no_space,omitempty"` // they were dropped, because the logs need their space
}
