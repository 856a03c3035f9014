package archive

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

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

// onBranch reports whether a chain has a name, or was written by a host of that name. "" stands for all chains.
func onBranch(chain, branch string) bool {
	return branch == "" || chain == branch || strings.Split(chain, ".")[0] == branch
}

// Choose leaves out the chains that are not on a branch.
func (a *Archive) Choose(branch string) error {
	a.Chains = lists.Filter(a.Chains, func(c *Chain) bool { return onBranch(c.Name, branch) })
	a.OtherKeys = lists.Filter(a.OtherKeys, func(name string) bool { return onBranch(name, branch) })
	if branch != "" && len(a.Chains) == 0 {
		return fmt.Errorf("%s has no branch %s with this key", a.Resource(), branch)
	}
	return nil
}

// Decrypts reports whether the key can read the data.
func (a *Archive) Decrypts() bool { return a.key.decrypts() }

// Foreign returns the names of the files that are no objects.
func (a *Archive) Foreign() (names []string) {
	for _, o := range a.unknown {
		if !o.IsUnfinished() {
			names = append(names, o.Name)
		}
	}
	return names
}

// Check reads all headers, and calls report for each object that is missing, damaged or at risk. With read it checks all
// data, too, and decrypts it if the key can. It always does so for the known faults, and replaces these by its findings.
// A check that ends early adds its findings to them.
func (a *Archive) Check(ctx context.Context, read bool, progress Progress, report func(error)) (checked Amount, err error) {
	var all []*entry
	found := make(map[*Chain]faultSet)
	for _, c := range a.Chains {
		found[c] = make(faultSet)
		if c.note() == nil && len(c.order) > 0 {
			report(c.missing("*.note"))
		}
		all = append(all, c.entries...)
		indexes := lists.Filter(c.entries, func(e *entry) bool { return e.Kind == Index })
		faultsErr := c.AddFaults(ctx)
		partsErr := c.eachPart(ctx, indexes, func(e *entry) { all = append(all, e) })
		if err := cmp.Or(faultsErr, partsErr); err != nil {
			return checked, err
		}
	}
	ahead, total := headersAhead, storedBytes(all)
	if read || slices.ContainsFunc(a.Chains, func(c *Chain) bool { return len(c.faults) > headersAhead }) {
		ahead = dataAhead
	}
	err = inOrder(ctx, all, ahead, func(e *entry, ctx context.Context) ([]error, error) {
		known, name := e.chain.faults, e.stored.Name
		withData := read || known[name] != nil || known[e.chain.ownerOf(name)] != nil
		return e.check(ctx, withData)
	}, func(faults []error) error {
		e := all[checked.Objects]
		for _, fault := range faults {
			if found[e.chain].add(fault) {
				report(fault)
			}
		}
		checked.add(e.stored)
		progress(checked.Bytes, total)
		return nil
	})
	for c, faults := range found {
		if err == nil {
			c.faults = faults
		} else {
			maps.Copy(c.faults, faults)
		}
	}
	return checked, err
}

// check returns the faults of an object, and those of the missing objects that it names.
func (e *entry) check(ctx context.Context, read bool) (faults []error, err error) {
	var o *object
	switch {
	case !read || !e.Kind.hasData():
		o, err = e.open(ctx)
	case e.chain.archive.key.decrypts():
		if o, err = e.openAll(ctx); err == nil {
			_, err = o.readData(ctx)
		}
	default:
		if o, err = e.openWith(ctx, maxObject); err == nil {
			_, err = o.readBlobs(ctx, 0, len(o.Blobs))
		}
	}
	if err != nil && !isFault(err) {
		return nil, err
	}
	faults = append(faults, cmp.Or(err, e.risk()))
	if o != nil && (e.Kind == Log || e.Kind.isImage()) {
		_, err = e.chain.below(e)
		faults = append(append(faults, err), lists.Map(e.chain.chainParts(o), func(part *entry) error { return part.lost })...)
	}
	return lists.Filter(faults, isFault), nil
}

// Scrub reads one object with its data, and adds what it finds to the known faults. The turn chooses the object; each
// stored byte has the same chance. It returns the bytes that it has read, after one or two requests.
func (c *Chain) Scrub(ctx context.Context, turn int64) (int64, error) {
	rng := rand.New(rand.NewPCG(uint64(turn), 0))
	choose := func(list []*entry) (chosen *entry) {
		total := int64(0)
		for _, e := range list {
			weight := 1 + e.stored.Size + e.group.Bytes
			total += weight
			if rng.Int64N(total) < weight {
				chosen = e
			}
		}
		return chosen
	}
	e := choose(lists.Filter(c.entries, func(e *entry) bool { return e.Kind.hasData() || e.Kind == Index }))
	if err := c.AddFaults(ctx); e == nil || err != nil {
		return 0, err
	}
	if e.Kind == Index {
		parts, err := c.groupOf(ctx, e)
		if err != nil {
			return 0, err
		}
		e = cmp.Or(choose(parts), e)
	}
	faults, err := e.check(ctx, true)
	for _, fault := range faults {
		c.faults.add(fault)
	}
	return e.stored.Size, err
}

// Doubt tells why a scrub has cast doubt on the newest recovery point; "" if that has a source without a doubt.
func (a *Archive) Doubt(ctx context.Context) (text string) {
	var ends []*Place
	for _, c := range lists.Filter(a.Chains, func(c *Chain) bool { return len(c.order) > 0 }) {
		ends = append(ends, c.placeOf(c.order[len(c.order)-1]))
	}
	if ends == nil {
		return ""
	}
	for _, p := range newest(ends) {
		facts, _ := p.Chain.Facts(ctx) // Check reports the error
		text = p.doubt(facts)
		if text == "" {
			break
		}
	}
	return text
}
