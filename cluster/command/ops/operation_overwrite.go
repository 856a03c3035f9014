package ops

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/buildtag"
	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/disksample"
	"mars/symlinktree"
)

// A new replica overwrites its disk. This file tells the disks with other data from those that are empty, were the disk
// of this replica before, or were seeded from the primary.

// confirmOverwrite needs consent to make disks a replica if they have other data than that of their volumes. It names all
// such disks at once, because --yes accepts them all.
func confirmOverwrite(ctx context.Context, s *control.Session, disks ...rules.Disk) error {
	var effects, paths []string
	for _, d := range disks {
		if effect := describeOverwrite(ctx, s, d); effect != "" {
			effects = append(effects, effect)
			paths = append(paths, d.Path)
		}
	}
	question := "Overwrite " + strings.Join(paths, " and ") + "?"
	return s.RequireConsent(control.Hazard{Effects: effects, Question: question, Remedy: "use an empty disk"})
}

// describeOverwrite tells which data a replica on a disk would destroy; "" if that needs no consent.
func describeOverwrite(ctx context.Context, s *control.Session, a rules.Disk) string {
	if s.Host != s.Node || !s.Env.DiskPresent(a.Path) {
		return "" // measureDisk reports that, unless a dry run has not made the file
	}
	device := volume.DeviceName(s.Res, a.Volume)
	sample, err := disksample.Take(s.Env.FS, a.Path)
	if err != nil {
		return fmt.Sprintf("%s can have data, which the copy of %s overwrites: %v", a.Path, device, err)
	}
	if sample.IsEmpty() || slices.Contains(schema.FormerDisks.Of(s.Node, s.Res).Get(s.Tree), formerDiskMark(s, a.Volume, sample)) {
		return ""
	}
	effect := fmt.Sprintf("%s has %s, which the copy of %s overwrites", a.Path, sample.Describe(), device)
	if s.DryRun {
		s.Warn("%s. Unless the disk was seeded from the primary, which a dry run does not check, that needs consent", effect)
		return ""
	}
	switch seeded, err := isSeeded(ctx, s, a); {
	case seeded:
		s.Detail("%s has an earlier content of %s", a.Path, device)
		return ""
	case err != nil:
		effect += fmt.Sprintf(". It cannot be compared with the primary: %v", err)
	}
	return effect
}

// compareTimeout is how long marsd may take to read the samples of both disks.
const compareTimeout = time.Minute

// isSeeded lets marsd ask the primary whether a disk has an earlier content of its volume.
func isSeeded(ctx context.Context, s *control.Session, a rules.Disk) (bool, error) {
	if !s.DaemonRuns() || !buildtag.AllHave(s.Tree, buildtag.Level08, s.Node) {
		return false, errors.New("marsd does not run here, or is of an older release")
	}
	ctx, cancel := s.Within(ctx, compareTimeout)
	defer cancel()
	question := schema.DiskQuestion{Token: rand.Text(), Volume: a.Volume, Path: a.Path}
	request, err := s.Request(schema.CompareRequest.Of(s.Node, s.Res).To(question))
	if err != nil {
		return false, err
	}
	defer request.Withdraw()
	link := schema.CompareAnswer.Of(s.Node, s.Res)
	var answer schema.DiskAnswer
	err = request.Await(ctx, s.Where(), "the disk is compared with the primary", func(t *symlinktree.Snapshot) (bool, string) {
		answer = link.Get(t)
		return answer.Token == question.Token, ""
	})
	if err != nil {
		return false, err
	}
	if err := s.Tree.Unlink(link.Path); err != nil {
		return false, err
	}
	if answer.Error != "" {
		return false, errors.New(answer.Error)
	}
	return answer.Seeded, nil
}

// disksOfReplica returns the disks of the replica on this node; none if the command is about another host.
func disksOfReplica(s *control.Session) (disks []rules.Disk) {
	if s.Host != s.Node {
		return nil
	}
	for _, v := range diskstate.Layout(s.Tree, s.Res, s.Host).Volumes() {
		if path := diskstate.VolumeDisk(s.Tree, s.Res, s.Host, v).Path; path != "" {
			disks = append(disks, rules.Disk{Volume: v.Name, Path: path})
		}
	}
	return disks
}

// rememberFormerDisks records the content of the closed disks of a replica that has left, so that they can join again
// without consent. It also forgets those of deleted resources. A failure only costs that consent.
func rememberFormerDisks(s *control.Session, disks []rules.Disk) {
	if s.DryRun {
		return
	}
	var marks []string
	for _, d := range disks {
		if sample, err := disksample.Take(s.Env.FS, d.Path); err == nil && !sample.IsEmpty() {
			marks = append(marks, formerDiskMark(s, d.Volume, sample))
		}
	}
	if len(marks) == 0 {
		return
	}
	var errs []error
	for at, e := range schema.FormerDisks.Row.In(s.Tree.List(schema.LocalDir.Of(s.Node).Path)) {
		if !schema.Size.Of(at.Res).Exists(s.Tree) {
			errs = append(errs, s.Tree.Unlink(e.Path))
		}
	}
	errs = append(errs, s.Tree.Touch(schema.FormerDisks.Of(s.Node, s.Res).To(marks)))
	if err := errors.Join(errs...); err != nil {
		s.Detail("record the former disks: %v", err)
	}
}

// formerDiskMark identifies a content of a volume. A later resource of the same name gives other marks.
func formerDiskMark(s *control.Session, volumeName string, sample disksample.Sample) string {
	return sample.Mark(fmt.Sprint(schema.ResourceID.Of(s.Res).Get(s.Tree), " ", volumeName))
}
