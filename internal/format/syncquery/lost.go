package syncquery

import (
	"context"
	"fmt"

	"mars/internal/format/extent"
	"mars/internal/format/logrecord"
)

// AskLost returns the parts of ranges that neither the source nor one of its replicas can supply.
func AskLost(ctx context.Context, src Source, ranges extent.Ranges) (lost extent.Ranges, end logrecord.Position, err error) {
	answer, end, err := src.Ask(ctx, Query{Kind: Lost, Ranges: ranges}, nil)
	if err != nil || len(answer) == 0 {
		return nil, end, err
	}
	lost, _, err = DecodeExtents(answer, extent.Between(ranges[0].Off, ranges[len(ranges)-1].End()))
	if err != nil {
		return nil, end, fmt.Errorf("read the lost ranges of the source: %w", err)
	}
	return lost.Intersect(ranges), end, nil
}
