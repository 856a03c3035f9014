package blockquery

import (
	"context"
	"fmt"

	"mars/internal/format/logrecord"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
)

// AskFunc is Source.Ask.
type AskFunc func(ctx context.Context, q SyncQuery, dst []byte) ([]byte, logrecord.Position, error)

// CheckBadBlocks returns a *badblocks.Error with the parts of ranges that neither the source nor one of its replicas can supply.
func CheckBadBlocks(ctx context.Context, ask AskFunc, ranges extent.Ranges) (end logrecord.Position, err error) {
	answer, end, err := ask(ctx, SyncQuery{Kind: BadBlocks, Ranges: ranges}, nil)
	if err != nil || len(answer) == 0 {
		return end, err
	}
	named, _, err := DecodeExtents(answer, extent.Between(ranges[0].Off, ranges[len(ranges)-1].End()))
	if err != nil {
		return end, fmt.Errorf("read the lost sectors of the source: %w", err)
	}
	if found := named.Intersect(ranges); found != nil {
		return end, &badblocks.Error{Ranges: found}
	}
	return end, nil
}
