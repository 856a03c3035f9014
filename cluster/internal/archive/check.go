package archive

import (
	"context"
	"errors"

	"mars/internal/sys/lists"
)

// Progress gets how many bytes of the stored objects are done.
type Progress func(done, total int64)

func storedBytes(list []*entry) (n int64) {
	for _, e := range list {
		n += e.stored.Size
	}
	return n
}

// Check reads all headers, and calls report for each object that is missing, damaged or foreign. With read it checks
// all data, too, and decrypts it if the key can.
func (a *Archive) Check(ctx context.Context, read bool, progress Progress, report func(error)) (checked Amount, err error) {
	for _, o := range a.unknown {
		if !o.IsUnfinished() {
			report(&ObjectError{o.Name, errors.New("is foreign: no object has such a name")})
		}
	}
	var all []*entry
	for _, c := range a.Chains {
		if all = append(all, c.entries...); c.note() == nil && len(c.order) > 0 {
			report(c.missing("*.note"))
		}
		indexes := lists.Filter(c.entries, func(e *entry) bool { return e.Kind == Index })
		if err := c.eachPart(ctx, indexes, func(e *entry) { all = append(all, e) }); err != nil {
			return checked, err
		}
	}
	ahead, total := headersAhead, storedBytes(all)
	if read {
		ahead = dataAhead
	}
	err = inOrder(ctx, all, ahead, func(e *entry, ctx context.Context) (*ObjectError, error) {
		err := e.check(ctx, read)
		if fault, ok := errors.AsType[*ObjectError](err); ok {
			return fault, nil
		}
		return nil, err
	}, func(fault *ObjectError) error {
		if checked.add(all[checked.Objects].stored); fault != nil {
			report(fault)
		}
		progress(checked.Bytes, total)
		return nil
	})
	return checked, err
}

func (e *entry) check(ctx context.Context, read bool) error {
	open, decrypts := e.open, read && e.chain.archive.key.decrypts() && e.Kind.hasData()
	if decrypts {
		open = e.openAll
	}
	o, err := open(ctx)
	if err == nil && decrypts {
		_, err = o.readData(ctx)
	} else if err == nil && read {
		_, err = o.readBlobs(ctx, 0, len(o.Blobs))
	}
	if err == nil && (e.Kind == Log || e.Kind.isImage()) {
		_, err = e.chain.below(e)
	}
	if err == nil && e.Kind.isImage() {
		err = firstLoss(e.chain.chainParts(o))
	}
	return err
}
