package transport

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"mars/internal/storage/disksample"
)

// sampleComparer is a Handler that also compares the disk of a future member with a volume.
type sampleComparer interface {
	// CompareSample reports whether a sampled disk has an earlier content of a volume. Only a primary can tell.
	CompareSample(ctx context.Context, peer, resource, volume string, sample disksample.Sample) (seeded bool, err error)
}

type sampleRequest[S any] struct {
	Volume string `json:"volume"`
	Sample S      `json:"sample"`
}

type sampleReply struct {
	Seeded bool `json:"seeded"`
}

// compareSample replies with one bit, so that a node that is no member yet learns no data.
func (c *call) compareSample() error {
	resource, err := c.resource()
	if err != nil {
		return err
	}
	var in sampleRequest[disksample.Sample]
	if err := c.body(maxSmallBody, &in); err != nil {
		return err
	}
	if err := in.Sample.Check(); err != nil {
		return fmt.Errorf("%w: %v", ErrRefused, err)
	}
	h, ok := c.s.h.(sampleComparer)
	if !ok {
		return fmt.Errorf("this node does not compare samples: %w", errors.ErrUnsupported)
	}
	seeded, err := h.CompareSample(c.ctx, c.peer, resource, in.Volume, in.Sample)
	if err != nil {
		return err
	}
	return c.reply(sampleReply{seeded})
}

// CompareSample asks the primary of a resource whether a sampled disk has an earlier content of a volume. The
// type of the sample is internal, so this package does not name it.
func (p *Peer) CompareSample(ctx context.Context, resource, volume string, sample any) (seeded bool, err error) {
	var out sampleReply
	q := request{class: ClassSync, method: http.MethodPost, path: "/v1/sample/" + resource, body: sampleRequest[any]{volume, sample}}
	err = p.json(ctx, q, maxSmallBody, &out)
	return out.Seeded, p.wrapError(ctx, Error{Op: "compare a disk", Resource: resource}, err)
}
