package plan

// BadBlockFacts describes the attempts to repair the bad blocks of this node's disk.
type BadBlockFacts struct {
	Repairing bool     // an attempt runs
	Pausing   bool     // the pause after the last attempt has not ended
	Asked     []string // the members that could supply data when the last attempt began

	Inherited string // the token of the last schema.LossOrder that was carried out
}
