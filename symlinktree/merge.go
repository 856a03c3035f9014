package symlinktree

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// mergeChunk is the number of links that are merged or compared before other writers can continue.
const mergeChunk = 256

// Merge merges entries of a peer. The entry with the greater (stamp, value) wins. Stamps are kept, so all nodes end up
// equal whatever the order, number and repetition of merges. A tombstone is stored even if there is nothing to delete,
// so that an older link that arrives later stays deleted; a tombstone that was already removed here is not stored
// again. A tombstone also removes a logfile of that name. Invalid entries are refused and listed in a *mergeError; all
// others are merged. Merge returns what has changed here.
func (t *Tree) Merge(from string, list []Entry) (changed []Entry, err error) {
	if t.disk.readOnly {
		return nil, fmt.Errorf("merge from %s: %w", from, errReadOnly)
	}
	t.followClock(list)
	refused := &mergeError{From: from}
	// Heartbeats are merged last: a node that sees a new one also sees what was written before it.
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b Entry) int { return cmp.Compare(mergeOrder(a), mergeOrder(b)) })
	for some := range slices.Chunk(list, mergeChunk) {
		got, err := t.mergePart(some, refused)
		changed = append(changed, got...)
		if err != nil {
			return changed, fmt.Errorf("merge from %s: %w", from, err)
		}
	}
	return changed, refused.orNil()
}

func mergeOrder(e Entry) int {
	if IsBeacon(e.Path) {
		return 1
	}
	return 0
}

// mergePart merges a part of the entries. It releases mu afterwards, because other writers of the tree wait for it.
func (t *Tree) mergePart(list []Entry, refused *mergeError) (changed []Entry, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.checkNanoseconds(); err != nil {
		return nil, err
	}
	for _, e := range list {
		got, err := t.mergeOne(e)
		changed = append(changed, got...)
		if err != nil {
			refused.add(e.Path, err)
		}
	}
	return changed, nil
}

// checkMerge returns an error for an invalid entry.
func (t *Tree) checkMerge(e Entry) error {
	if err := t.checkWrite(e.Path, e.Value, validValue); err != nil {
		return err
	}
	if !Replicated(e.Path) {
		return errUnreplicated
	}
	if e.Stamp <= 0 {
		return fmt.Errorf("%w: stamp %v is not after 1970", errValue, e.Stamp)
	}
	return t.clock.Observe(e.Stamp)
}

// errEdited means that the link on the disk was edited and must be reconciled first.
var errEdited = errors.New("edited by hand")

func (t *Tree) mergeOne(e Entry) (changed []Entry, err error) {
	if err := t.checkMerge(e); err != nil {
		return nil, err
	}
	for settled := false; ; settled = true {
		known, isKnown := t.top.Load().entry(e.Path)
		if isKnown && !t.clock.inFarFuture(known.Stamp) && !t.wins(e, known) {
			return changed, nil
		}
		was, v, err := t.store(e.Path, func(d diskEntry) (writeDecision, error) {
			if d.kind == absent && !isKnown && t.purged.has(e) {
				return writeDecision{}, nil
			}
			// A missing link is no edit: the entry of the peer is newer in any case.
			byHand := d.kind == link && isKnown && !t.isKnownOrNewer(d, known)
			if byHand && !settled {
				return writeDecision{}, errEdited
			}
			return t.decideOffer(e, d, t.wins)
		})
		switch {
		case errors.Is(err, errEdited):
			out, err := t.reconcile(e.Path, false)
			changed = append(changed, out.changed...)
			if err != nil && !errors.Is(err, ErrVanished) {
				return changed, err
			}
			continue
		case errors.Is(err, ErrStale):
			// Another process has just written something newer.
			out, err := t.reconcile(e.Path, false)
			return append(changed, out.changed...), err
		case err != nil || (!v.write && was.kind == absent):
			return changed, err
		}
		got := e
		if !v.write {
			got = Entry{Path: e.Path, Value: was.value, Stamp: was.stamp}
		}
		if !isKnown || got != known {
			t.publish(change{Entry: got})
			changed = append(changed, got)
		}
		return changed, nil
	}
}

// Correct replaces the entry wrong by an older one of the same path. It does nothing if the link has changed since.
func (t *Tree) Correct(wrong, right Entry) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.checkMerge(right)
	if known, _ := t.top.Load().entry(right.Path); err == nil && known == wrong {
		err = t.storeAndPublish(right.Path, known, setOptions{}, func(d diskEntry) (writeDecision, error) {
			unchanged := d == diskEntry{kind: link, value: wrong.Value, stamp: wrong.Stamp}
			return writeDecision{write: unchanged, value: right.Value, stamp: right.Stamp}, nil
		})
	}
	if err != nil {
		return fmt.Errorf("correct %.200q: %w", right.Path, err)
	}
	return nil
}
