package transport

import "context"

// Placer returns the memory in which the n bytes for an offset should arrive, or nil. The goroutine that delivers the
// data calls it. The memory has to stay valid until that delivery, or else until the end of the transfer.
type Placer func(offset int64, n int) []byte

type placerKey struct{}

// WithPlacer returns a context whose transfers can call p.
func WithPlacer(ctx context.Context, p Placer) context.Context {
	return context.WithValue(ctx, placerKey{}, p)
}

// placerOf returns the Placer of a context; nil if it has none.
func placerOf(ctx context.Context) Placer {
	p, _ := ctx.Value(placerKey{}).(Placer)
	return p
}
