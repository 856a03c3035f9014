package web

import "mars/cluster/status"

// The metrics of the checksums of blocks.
var (
	checksumCoverage = gauge("checksum_coverage_ratio",
		"Share of the local disk that has checksums; missing while they are off, or the copy is not consistent.", "resource")
	healedBlocks       = counter("healed_blocks", "Blocks that did not match their checksums, and were healed from a replica.", "resource")
	correctedChecksums = counter("corrected_checksums", "Checksums that were wrong, while their blocks were right.", "resource")
)

// checksums puts the covered share of the local copy.
func (o out) checksums(r *status.Report) {
	for _, report := range r.Checksums {
		if report.Host == r.Host {
			o.put(checksumCoverage, float64(report.Percent)/100, r.Resource)
		}
	}
}
