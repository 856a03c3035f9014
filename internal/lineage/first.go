package lineage

import (
	"bytes"
	"context"

	"mars/logfile"
)

// MaxEncoded is an upper bound of the length of a lineage record in a log, in bytes.
const MaxEncoded = 1024

// of returns the lineage in the first record of a log; zero if that is another kind of record, or of a later format.
func of(log logfile.Name, first *logfile.Record) Record {
	if first.Code != logfile.CodeLineage {
		return Record{}
	}
	r, _ := parseRecord(log, string(first.Data))
	return r
}

// read returns the lineage of a log, as of does. ok is false if the first record is missing or cannot be read.
func read(chain *logfile.Chain, log logfile.Name) (r Record, ok bool) {
	reader, err := chain.NewReader(log, logfile.ReaderOptions{End: -1})
	if err != nil {
		return r, false
	}
	return readFrom(log, reader)
}

func readFrom(log logfile.Name, reader *logfile.Reader) (r Record, ok bool) {
	defer reader.Close()
	first, err := reader.Next(context.Background())
	if err != nil {
		return r, false
	}
	return of(log, first), true
}

// IDOf returns the identity that a logfile has in its first record; zero if it has none.
func IDOf(chain *logfile.Chain, log logfile.Name) ID {
	r, _ := read(chain, log)
	return r.ID
}

// IDIn is IDOf for the first bytes of a log.
func IDIn(start []byte, log logfile.Name) ID {
	r, _ := readFrom(log, logfile.NewReader(bytes.NewReader(start), int64(len(start)), log, logfile.ReaderOptions{End: -1}))
	return r.ID
}
