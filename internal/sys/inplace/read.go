package inplace

// Read is a read past the page cache.
type Read struct {
	Place   Place
	Data    []byte // begins at a multiple of 4096 in memory
	Owner   Owner
	Request any // for the owner
	Outcome Outcome
}

// Outcome says how a Read has ended.
type Outcome int

// The outcomes of a Read.
const (
	Failed    Outcome = iota // Data is undefined
	Complete                 // Data has the content of the place
	Abandoned                // the disk hangs, and can still write to Data, which must never be used again
)

// Owner gets each of its reads back once. Owners can be compared.
type Owner interface {
	// Finished is called from any goroutine, possibly before Start returns. It must neither block nor keep reads.
	Finished(reads []Read)
}

// Start passes reads to their files. It does not keep the slice.
func Start(reads []Read) {
	inGroups(reads, func(r *Read) File { return r.Place.File }, File.Start)
}

// Finish passes reads that have ended to their owners.
func Finish(reads []Read) {
	inGroups(reads, func(r *Read) Owner { return r.Owner }, Owner.Finished)
}

// inGroups calls pass for each series of reads with the same receiver.
func inGroups[R comparable](reads []Read, receiverOf func(*Read) R, pass func(R, []Read)) {
	for len(reads) > 0 {
		receiver := receiverOf(&reads[0])
		n := 1
		for n < len(reads) && receiverOf(&reads[n]) == receiver {
			n++
		}
		pass(receiver, reads[:n])
		reads = reads[n:]
	}
}
