package plan

import "mars/logfile"

// AbsenceFacts describes the dirty bitmap of this node, and how fast the space for logs runs out.
type AbsenceFacts struct {
	// RegionsFrom and GranulesFrom are the numbers of the first logs from which on the bitmap has all writes in these
	// units; 0: it has none.
	RegionsFrom, GranulesFrom int

	Working bool // the bitmap is being changed or measured, or the pause after a failure lasts
	Failed  bool // the last attempt to change it has failed

	Trailing   []string         // the members for which the last plan has kept the bitmap
	Changed    map[string]int64 // the result of the last measurement, in bytes by member
	MeasureDue bool             // that result can be out of date
	// Skipped is the end of the log of this primary when a member was last found ready for a resync; zero: none was.
	Skipped logfile.Position

	Total       int64 // bytes of the file system of the logs
	Reserve     int64 // the reserves of all levels together
	StopReserve int64 // those of the levels at which fetching and logging stop
	Fall        int64 // by how much the free space has fallen in the last seconds
}
