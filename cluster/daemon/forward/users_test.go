package forward

import (
	"syscall"
	"testing"

	"mars/internal/format/schema"
)

// The right returns to the device of the primary unless a user of it may have missed a write, whatever the count says.
func TestReturnOfTheRight(t *testing.T) {
	for name, c := range map[string]struct {
		prove func(*world, *Route) error // after a read of the primary's device; nil: there is no claim
		want  error
	}{
		"no claim":              {nil, syscall.EPERM},
		"a failed claim":        {func(*world, *Route) error { return syscall.EBUSY }, syscall.EPERM},
		"a read during a claim": {func(w *world, r *Route) error { return w.read(r, 1) }, syscall.EPERM},
		"a claim":               {func(*world, *Route) error { return nil }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				route, writer := &Route{WriterLock: w.writerLock()}, w.open("b", false)
				route.UseEngine(w.engine)
				w.want(w.submit(writer, writeOp(0, 1)), nil)
				w.want(w.read(route, 1), nil)
				if c.prove != nil {
					_ = w.writerLock().Claim(func() error { return c.prove(w, route) })
				}
				w.want(w.submit(writer, writeOp(0, 2)), nil)
				w.orders["b"] = schema.Attachment{ID: writer.cfg.Attachment, Auto: true}
				w.publishOrders()
				w.want(w.read(route, 2), nil)
				result := beginSubmit(route, writeOp(0, 3)) // before the attachment has noticed its end
				w.close(writer)
				w.want(w.await(result), c.want)
			})
		})
	}
}
