package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/policy"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/archive"
)

// restore --all fills a resource that was never written by replacing it. So the restored one has a new ID, and neither
// its recovery window nor its archive has a recovery point with only a part of the data.

// placeholder is what a restore keeps of the empty resource that it replaces. The zero value stands for no resource.
type placeholder struct {
	sizes    map[string]int64
	replicas []schema.PlacedReplica
	copies   schema.CopyPolicy
	spec     *desired.Spec // nil: it had no other settings of its own, so those of the archive count
}

// readPlaceholder returns what a restore keeps of the session's resource.
func (w worker) readPlaceholder() placeholder {
	spec := desired.SpecOf(w.Tree, w.Res)
	p := placeholder{sizes: desired.SizesOf(w.Tree, w.Res), replicas: pool.Replicas(w.Tree, w.Res), copies: spec.Copies}
	p.copies.Copies = cmp.Or(p.copies.Copies, len(p.replicas)) // manual copies have no number
	hasSettings := len(slices.DeleteFunc(spec.Differing(desired.Initial()), isOfDisks)) > 0
	if hasSettings && !rules.IsUnconfigured(w.Tree, w.Res) {
		p.spec = &spec
	}
	return p
}

// over returns the settings of the restored resource. It gets the stored service unless the placeholder had one.
func (p placeholder) over(stored desired.Spec) desired.Spec {
	if p.copies.Copies == 0 {
		return stored
	}
	if p.spec == nil {
		needed := min(copiesForModes(stored), stored.Copies.Copies)
		stored.Copies = p.copies
		stored.Copies.Copies = max(p.copies.Copies, needed)
		return stored
	}
	want := *p.spec
	want.Copies = p.copies
	if len(want.ServiceKeys()) == 0 {
		want.Service = stored.Service
	}
	return want
}

// leftOut returns the stored keys, with their values, that the restored resource does not get. The tree cannot tell
// whether cluster.yaml has omitted such a key or has removed it, as a restore test does with the virtual IP.
func (p placeholder) leftOut(stored desired.Spec) (keys []string) {
	initial := desired.Initial()
	want := p.over(stored)
	for _, k := range stored.Differing(want) {
		if !isOfDisks(k) && want.Text(k) == initial.Text(k) {
			keys = append(keys, k.Name+" "+stored.Text(k))
		}
	}
	return keys
}

// confirmEndOfSettings names the settings of the placeholder that no restore sets, and needs consent to end them.
func (w worker) confirmEndOfSettings() error {
	var ending []string
	for _, v := range setting.ResourceValues(w.Tree, w.Res) {
		if v.IsDefault() || v.Row.Fates.Restore != setting.Named || w.followsFromKey(v) {
			continue
		}
		command := v.Row.Command + " " + v.Words
		if v.At.Host != "" {
			command += " on " + v.At.Host
		}
		ending = append(ending, command)
	}
	if len(ending) == 0 {
		return nil
	}
	return w.command.RequireConsent(control.Hazard{
		Effects: control.Effect("%s loses these settings when it gets its data, so set them again afterwards: %s",
			w.Res, strings.Join(ending, "; ")),
		Question: "Fill it?",
	})
}

// followsFromKey reports whether a value has a key in cluster.yaml, or was taken from a policy.
func (w worker) followsFromKey(v setting.Value) bool {
	wanted := policy.Read(w.Tree, w.Res, func(string) time.Duration { return 0 })
	for _, m := range wanted.Members {
		switch {
		case m.Host != v.At.Host:
		case v.Row == setting.Retention.Row:
			return wanted.Follows(policy.Retention, m) || m.Retention == policy.Queue
		case v.Row == setting.Archive.Row:
			return wanted.Follows(policy.Archive, m)
		}
	}
	return slices.ContainsFunc(desired.Keys, func(k *desired.Key) bool { return k.Link == v.Row.Links[0].Row })
}

// checkRoom refuses a request that the pools could not meet even with the space of the placeholder, which it adds to
// offers.
func (p placeholder) checkRoom(offers []pool.Offer, q pool.Request) error {
	for i, o := range offers {
		isInPool := func(r schema.PlacedReplica) bool { return r.Host == o.Host && r.Pool == o.Name }
		if !slices.ContainsFunc(p.replicas, isInPool) {
			continue
		}
		for _, size := range p.sizes {
			offers[i].Free += size
		}
	}
	if _, err := pool.Choose(offers, q); err != nil {
		return refusal.NoSpace.New(noRoomHint, "it stays empty: %v", err)
	}
	return nil
}

// removePlaceholder deletes the unwritten resource, after it has checked that the backup target has the recovery point,
// and that the pools can take it. stored has the settings of the archive.
func (w worker) removePlaceholder(ctx context.Context, src RestoreSource, stored desired.Spec) (placeholder, error) {
	old := w.readPlaceholder()
	if err := checkUnwritten(w.Session, w.silent); err != nil { // it may have changed while other resources were restored
		return old, refusal.Exists.New("marsadm restore --as restores the archive under another name", "it stays as it is: %v", err)
	}
	err := src.ForResource(ctx, w.Session, func(p *archive.Place) error {
		q := rules.RequestFor(old.over(stored), 0)
		q.Nodes = []string{w.Node}
		for _, v := range p.Layout.Volumes() {
			q.Size += v.Size
		}
		if err := old.checkRoom(rules.Offers(w.Status()), q); err != nil {
			return err
		}
		if keys := old.leftOut(stored); len(keys) > 0 {
			w.Warn("%s keeps its own settings, which lack these keys of the archive: %s. To get them, add them to your file, and apply it",
				w.Res, strings.Join(keys, ", "))
		}
		if w.DryRun {
			w.tell("replace", "the empty resource by "+DescribeSource(w.Session, p), nil)
		}
		return nil
	})
	if refusal.CodeOf(err) == refusal.Salvaged {
		err = nil // the restore itself reports the doubt about its data
	}
	if err != nil || w.DryRun {
		return old, err
	}
	w.command.Inform("%s was never written, so it gets the data of %s", w.Res, src.Resource)
	return old, deleteUnwritten(ctx, w.Session)
}

// regrow gives the restored volumes the sizes that the placeholder had. Further volumes are left to apply, which can
// order their file systems.
func (w worker) regrow(ctx context.Context, old placeholder) {
	restored := desired.SizesOf(w.Tree, w.Res)
	for _, name := range slices.Sorted(maps.Keys(old.sizes)) {
		if restored[name] == 0 {
			w.Warn("the archive lacks the volume %s; marsadm apply adds it again", volume.DeviceName(w.Res, name))
			delete(old.sizes, name)
		}
	}
	if err := w.grow(ctx, rules.Goal{Resource: desired.Resource{Sizes: old.sizes}}); err != nil {
		w.Warn("%s has the sizes of the archive until marsadm apply enlarges it: %v", w.Res, err)
	}
}
