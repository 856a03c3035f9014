package ops

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/service"
	"mars/cluster/status"
	"mars/internal/format/conf"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// SetService sets the key k of the session's service, and takes the value from the parameter to. Unlike apply, it never
// makes marsd format a volume.
func SetService(s *control.Session, k *desired.Key, to desired.Service) error {
	want := desired.Spec{Service: to}
	if want.Text(k) != desired.Off {
		if err := rules.CheckNoTemplates(s.Tree, s.Res); err != nil {
			return err
		}
	}
	settings := want.Settings(k)
	if err := confirmLostMounts(s, settings); err != nil {
		return err
	}
	if err := storeService(s, settings); err != nil {
		return err
	}
	if to.Volumes[k.Volume].Filesystem != "" && !service.FormatLink(s.Res, k.Volume).Exists(s.Tree) {
		s.Inform("marsd does not format %s, because it can have data. If it has no file system yet, make one on the primary",
			volume.DeviceName(s.Res, k.Volume))
	}
	if to.Check.Name != "" && len(service.Declared(s.Tree, s.Res).Units) == 0 {
		s.Inform("the health check has no effect until %s has units", s.Res)
	}
	warnUnknownSites(s, s.Res, settings)
	tellHold(s)
	return nil
}

// warnUnknownSites warns of virtual IPs for sites without a node. People also write a mapping like {ipv4: ...}, which
// reads as such a site. It is no error, because the nodes of a site can join later.
func warnUnknownSites(s *control.Session, r symlinktree.Resource, settings desired.Settings) {
	bySite, _ := conf.ParseAddresses(settings[desired.Address.Name]) // it fails only for off
	delete(bySite, conf.AllSites)
	if len(bySite) == 0 {
		return
	}
	t := s.Tree.Snapshot()
	for _, host := range symlinktree.Hosts(t) {
		delete(bySite, pool.SiteOf(t, host))
	}
	for _, site := range slices.Sorted(maps.Keys(bySite)) {
		s.Warn("%s has a virtual IP for the site %s, but no node is at that site. If all sites are to use it, write only %s",
			r, site, bySite[site])
	}
}

// confirmLostMounts needs consent if the settings remove a mount while the units keep running.
func confirmLostMounts(s *control.Session, settings desired.Settings) error {
	now := desired.SpecOf(s.Tree, s.Res)
	points := rules.LostMounts(now.Service, now.With(settings).Service)
	if len(points) == 0 {
		return nil
	}
	return s.RequireConsent(control.Hazard{
		Effects: control.Effect("the units of %s go on without %s, and nothing that they write there is replicated",
			s.Res, rules.Words(points)),
		Question: "Remove the mount?",
		Remedy:   "turn the units off, too",
	})
}

// guardMounts sets Err in the goals that remove a mount without consent. It asks before the parallel work
// begins.
func (w worker) guardMounts(goals []rules.Goal) {
	for i, g := range goals {
		if g.Err == nil && len(g.Differences) > 0 {
			goals[i].Err = confirmLostMounts(w.on(g.Name).command, g.Settings)
		}
	}
}

// answerTimeout is how long apply waits for the members to check the keys of a service.
const answerTimeout = 3 * time.Second

// awaitServiceAnswers lets apply, and each command after it, know whether the members allow the service.
func (w worker) awaitServiceAnswers(ctx context.Context) {
	if w.DryRun || !service.Wanted(w.Tree, w.Res).Exists() {
		return
	}
	ctx, cancel := w.Within(ctx, answerTimeout)
	defer cancel()
	err := w.AwaitChecked(ctx, "the members have checked the service", func(t *symlinktree.Snapshot) (bool, string, error) {
		awaited := lists.Filter(symlinktree.Members(t, w.Res), func(m string) bool {
			_, answered := service.Answer(t, w.Res, m)
			answered = answered && service.HasLookedForCheck(t, w.Res, m)
			return !answered && !slices.Contains(w.silent, m)
		})
		return len(awaited) == 0, "no answer from " + rules.Words(awaited), nil
	})
	if err != nil {
		w.Detail("%v", err) // the setting counts as pending
	}
}

// storeService stores those of the settings that describe the service: all of them, or none.
func storeService(s *control.Session, settings desired.Settings) error {
	t := s.Tree.Snapshot()
	now := desired.SpecOf(t, s.Res)
	c := rules.ServiceChange{Res: s.Res, Want: now.With(settings), Sizes: desired.SizesOf(t, s.Res)}
	others := sync.OnceValue(func() *rules.ServiceIndex { return rules.NewServiceIndex(t) })
	for _, k := range lists.Filter(now.Differing(c.Want), (*desired.Key).IsOfService) {
		if err := c.Check(t, k, others()); err != nil {
			return err
		}
	}
	return s.Apply(c.Plan(t, lists.Filter(settings.Keys(), (*desired.Key).IsOfService)))
}

// StartService lets a service start that is held back until an administrator decides: after a restore, or because an
// archive may have the data of a new resource.
func StartService(s *control.Session) error {
	spec := service.Wanted(s.Tree, s.Res)
	_, incomplete := schema.CloneOf(s.Tree, s.Res)
	switch {
	case incomplete:
		return refusal.New(fmt.Sprintf("marsadm why %s", s.Res), "its clone or restore has not finished")
	case spec.Hold.Reason == "":
		s.Inform("nothing of %s waits for this command; marsadm why %[1]s shows its state", s.Res)
		return nil
	case spec.Hold.Reason == schema.HoldArchive:
		err := s.RequireConsent(control.Hazard{
			Effects:  control.Effect("%s begins without the data that the target %s can have of that name", s.Res, spec.Hold.Target),
			Question: "Start without that data?",
			Remedy:   "to get that data: " + status.RestoreCommandFor(spec.Hold),
		})
		if err != nil {
			return err
		}
	}
	s.Summarize("let the primary start the service of %s", s.Res)
	if err := s.Apply([]change.Op{change.Delete(schema.ServiceHeld.Of(s.Res).Path)}); err != nil {
		return err
	}
	s.Done("the primary starts the service of %s", s.Res)
	return nil
}

// tellHold tells how to proceed with a service that waits for the administrator.
func tellHold(s *control.Session) {
	spec := service.Wanted(s.Tree, s.Res)
	switch {
	case !spec.IsHeld():
	case spec.Hold.Reason == schema.HoldRestored:
		s.Warn("%s gets neither units nor a virtual IP, because its restore can be a restore test. To start them: marsadm start-service %[1]s", s.Res)
	default:
		s.Warn("%s is neither formatted nor started, because an archive can have its data. "+
			"To get that data: %s. To begin empty: marsadm start-service %[1]s", s.Res, status.RestoreCommandFor(spec.Hold))
	}
}

// configureService stores the keys of the service among some settings.
func (w worker) configureService(settings desired.Settings) error {
	if err := w.Apply(w.planRestoredHold(settings)); err != nil {
		return err
	}
	if err := storeService(w.Session, settings); err != nil {
		return err
	}
	tellHold(w.Session)
	return nil
}

// planRestoredHold returns the hold that precedes the first keys of a resource in restore --all. After an interruption,
// these can come from apply. A repetition does not stop a service that a person has started meanwhile.
func (w worker) planRestoredHold(settings desired.Settings) []change.Op {
	hold := schema.ServiceHeld.Of(w.Res)
	if w.startServices {
		return rules.DeleteAll(w.Tree, hold.Path)
	}
	now := desired.SpecOf(w.Tree, w.Res)
	getsFirstKeys := len(now.ServiceKeys()) == 0 && len(now.With(settings).ServiceKeys()) > 0
	if getsFirstKeys && schema.Unconfigured.Of(w.Res).Is(w.Tree, rules.Restoring) {
		return []change.Op{change.Set(hold.To(schema.ServiceHold{Reason: schema.HoldRestored}))}
	}
	return nil
}

// configureRestored applies the keys of cluster.yaml that were saved in an archive, except for those of volumes that
// the restored recovery point lacks.
func (w worker) configureRestored(ctx context.Context, want desired.Spec) error {
	sizes := desired.SizesOf(w.Tree, w.Res)
	isMissing := func(k *desired.Key) bool { return sizes[k.Volume] == 0 }
	if w.startServices && slices.ContainsFunc(want.ServiceKeys(), isMissing) {
		w.Warn("the restored recovery point of %s lacks a volume of its service, so the service does not start", w.Res)
		w.startServices = false
	}
	settings := want.Settings(want.StoredKeys()...).Without(isOfDisks).Without(isMissing)
	if err := w.configure(ctx, settings); err != nil {
		return err
	}
	if spec := service.Wanted(w.Tree, w.Res); spec.Exists() && !spec.IsHeld() {
		w.command.Inform("the restore does not wait for the service of %s to start; marsadm status shows when it runs", w.Res)
	}
	return nil
}
