// Package overlay builds changed versions of this project for tests: pieces of source files are replaced on the way to
// the compiler (go build -overlay), the files in the repository stay as they are.
package overlay

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// Patch replaces a piece of a source file, which must occur in it exactly once. If Old is empty, New is a file that is added.
type Patch struct {
	File     string // absolute, or relative to the root of this module
	Old, New string
}

// ErrNoMatch: the source has changed, and the patch has to be adapted.
var ErrNoMatch = errors.New("patch does not match")

// root is the directory of this module.
func root() string {
	_, self, _, _ := runtime.Caller(0)
	return filepath.Join(filepath.Dir(self), "../../..")
}

// Write puts the patched files and their list into dir. It returns the flag for go build and go test.
func Write(dir string, patches []Patch) (flag string, err error) {
	replace := map[string]string{}
	for i, p := range patches {
		from := p.File
		if !filepath.IsAbs(from) {
			from = filepath.Join(root(), from)
		}
		text := p.New
		if p.Old != "" {
			b, err := os.ReadFile(cmp.Or(replace[from], from))
			if err != nil {
				return "", err
			}
			if n := strings.Count(string(b), p.Old); n != 1 {
				return "", fmt.Errorf("%s: %w: %d times instead of once: %q", p.File, ErrNoMatch, n, p.Old)
			}
			text = strings.Replace(string(b), p.Old, p.New, 1)
		}
		if replace[from] == "" {
			replace[from] = filepath.Join(dir, fmt.Sprintf("%d-%s", i, filepath.Base(from)))
		}
		if err := os.WriteFile(replace[from], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return "-overlay=" + name, os.WriteFile(name, list, 0o600)
}

// Mutant is a mistake that can be built into the product. A test that passes with the mistake proves nothing.
type Mutant struct {
	Name  string // without spaces
	About string
}

// Mutants are the mistakes that MutantPatches contains.
var Mutants = slices.Concat(preResyncSnapshotMutants, handoverMutants, ageMutants, autoMutants, absenceMutants, crowdMutants, identityMutants, serviceMutants, policyMutants, sectorMutants, StoredDataMutants(), []Mutant{
	{"older-stamp-wins", "in the merge of two trees the older stamp wins"},
	{"tombstones-lost", "a merge forgets tombstones"},
	{"sync-source-by-name", "a sync that starts again trusts the name of its source, whatever history the source has now"},
	{"rejoin-keeps-lost-writes", "a rejoin only replays the log of the primary, and does not undo the lost writes"},
	{"rejoin-skips-logs", "a rejoin relies on replay, although that begins with the newest log of the primary"},
	{"rejoin-logs-unchecked", "a rejoin does not ask whether the primary has the logs since the fork"},
	{"rejoin-logs-not-kept", "the logs since the fork are deleted while a member has diverged"},
	{"old-primary-takes-mode", "a primary in mode sync takes the mode that was set for its successor"},
	{"peers-tell-membership", "a machine that was installed again is a replica because its peers say so"},
	{"peers-tell-position", "a replica that was restored from a snapshot goes on where its peers remember it"},
	{"lost-log-ignored", "a primary that was restored from a snapshot serves its old state"},
	{"successor-lacks-writes", "a member that lacks writes of a lost primary takes over without force"},
	{"old-disk-first", "the disk of a primary that was restored is advised although another member has newer data"},
	{"clone-stays", "a clone of a node is not sent away"},
	{"new-part-not-zeroed", "a disk counts as ready for a larger device without being zeroed"},
	{"any-disk", "a disk is not compared with what the node has written"},
	{"old-membership-counts", "a membership that has ended counts when an old tree brings it back"},
	{"wall-clock-stamps", "links get the time of the clock of the node, also if that is slow"},
	{"lag-by-stamps", "the lag is the difference between the Lamport clock and the stamp of a record"},
	{"delay-by-stamps", "a delayed replica compares the stamp of a record with its clock"},
	{"names-identify-logs", "names of discarded logs are used again, and old copies of them count; the engine still checks each log"},
	{"engine-admits-all", "as names-identify-logs, and the engine does not check what a log continues"},
	{"logs-not-synced", "logs are not synced, so writes are acknowledged before they are durable"},
	{"dirs-not-synced", "directories are not synced, so created and renamed files may be lost after a power cut"},
	{"sync-reads-stay-cached", "the pages that a full sync has compared stay in the page cache until it overwrites them"},
	{"first-part-left-out", "a writeback in several parts leaves out the first one"},
})

// MutantPatches builds all Mutants into the product; Select chooses the active one when the program starts.
func MutantPatches() []Patch {
	return slices.Concat(preResyncSnapshotPatches(), handoverPatches(), agePatches(), autoPatches(), absencePatches(), crowdPatches(), identityPatches(), servicePatches(), policyPatches(), sectorPatches(), storedDataPatches(), []Patch{
		{File: "internal/sys/vfs/mutant.go", New: vfsMutants},
		{File: "symlinktree/tree.go", Old: " wins: newer,", New: ` wins: func(a, b Entry) bool {
	switch vfs.Mutant {
	case "older-stamp-wins":
		return newer(b, a)
	case "tombstones-lost":
		return !a.IsDeleted() && newer(a, b)
	}
	return newer(a, b)
},`},
		{File: "cluster/fullsync/copied.go", Old: "!s.r.History().Has(source, now, upTo)", New: "!trustsSourceName && !s.r.History().Has(source, now, upTo)"},
		{File: "cluster/fullsync/map.go", Old: "s.replayBrings(ctx, p.name, now, m) {", New: `(s.replayBrings(ctx, p.name, now, m) || mutant == "rejoin-skips-logs") {
	if mutant == "rejoin-keeps-lost-writes" { m.changes = device.NewDirtyBitmap(m.Size, s.cfg.Sizes.Fine) }`},
		{File: "cluster/fullsync/offer.go", Old: "m.Token = schema.RejoinToken(m.Token, m.Rejoin.First)", New: `if mutant != "rejoin-skips-logs" { m.Token = schema.RejoinToken(m.Token, m.Rejoin.First) }`},
		{File: "cluster/fullsync/rejoin.go", Old: "primary.client, parts); err != nil", New: `primary.client, parts); err != nil && mutant != "rejoin-logs-unchecked"`},
		{File: "cluster/history/needed.go", Old: "rel.Kind == Diverged &&", New: "!forkNotNeeded && rel.Kind == Diverged &&"},
		{File: "cluster/history/mutant.go", New: historyMutants},
		{File: "cluster/fullsync/mutant.go", New: syncMutants},
		{File: "cluster/internal/daemon/merge/membership.go", Old: "return data.Value ==", New: "return peersTellMembership || data.Value =="},
		{File: "cluster/internal/daemon/merge/position.go", Old: "keepPosition(link *incoming) bool {", New: "keepPosition(link *incoming) bool { if peersTellPosition { return true }"},
		{File: "cluster/internal/daemon/merge/position.go", Old: "noticeLostLog(link *incoming) bool {", New: "noticeLostLog(link *incoming) bool { if lostLogIgnored { return true }"},
		{File: "cluster/internal/daemon/peers/instances.go", Old: "return l.choose(in.epoch, c)", New: "if cloneStays { return instanceAdmitted }; return l.choose(in.epoch, c)"},
		{File: "cluster/internal/daemon/diskcheck/diskcheck.go", Old: "if c.Differ == 0 {", New: "if anyDisk || c.Differ == 0 {"},
		{File: "cluster/internal/daemon/merge/membership.go", Old: "		return memberNote{}\n", New: "		if oldMembershipCounts { return note }; return memberNote{}\n"},
		{File: "cluster/internal/daemon/resizer/resize.go", Old: "	if g.Err != nil {", New: "	if newPartNotZeroed { z.Ready = 1 << 62 }\n	if g.Err != nil {"},
		{File: "cluster/internal/daemon/resizer/resize.go", Old: "eng.PrepareGrowth(sizes.ZeroTo, zero)", New: "eng.PrepareGrowth(sizes.ZeroTo, zero && !newPartNotZeroed)"},
		{File: "cluster/internal/daemon/resizer/mutant.go", New: resizerMutants},
		{File: "cluster/internal/planning/serveplan/syncmode.go", Old: "if mayAnswerFlush(", New: "if !oldPrimaryTakesMode && mayAnswerFlush("},
		{File: "cluster/internal/planning/serveplan/mutant.go", New: serveplanMutants},
		{File: "cluster/internal/daemon/worker/mutant.go", New: workerMutants},
		{File: "cluster/internal/daemon/diskcheck/mutant.go", New: diskcheckMutants},
		{File: "cluster/internal/daemon/merge/mutant.go", New: mergeMutants},
		{File: "cluster/internal/daemon/peers/mutant.go", New: peersMutants},
		{File: "cluster/status/copies.go", Old: "	case history.Behind:\n		return rel.ExtraB, \"\"", New: "	case history.Behind:\n		if successorLacksWrites { return 0, \"\" }; return rel.ExtraB, \"\""},
		{File: "cluster/status/copies.go", Old: "return ok && has.Pos >= at.Offset", New: "return !oldDiskFirst && ok && has.Pos >= at.Offset"},
		{File: "cluster/status/age.go", Old: "case !measured:", New: "case lagByStamps || !measured:"},
		{File: "cluster/internal/daemon/worker/ages.go", Old: "least, most, _ := ages.Age(at)", New: "if delayByStamps { return a.cfg.Now().Sub(stamp) }; least, most, _ := ages.Age(at)"},
		{File: "cluster/status/mutant.go", New: statusMutants},
		{File: "cluster/internal/daemon/worker/facts.go", Old: "w.logs.StaleFacts(&f.Facts, st, w.versions.Lineage)", New: "if !namesIdentifyLogs { w.logs.StaleFacts(&f.Facts, st, w.versions.Lineage) }"},
		{File: "cluster/internal/planning/replicaplan/planners.go", Old: "(*decision).discard,", New: "func(d *decision) bool { return !namesIdentifyLogs && d.discard() },"},
		{File: "cluster/internal/planning/replicaplan/primary.go", Old: "func (d *decision) unusedLog() logfile.Name {", New: "func (d *decision) unusedLog() logfile.Name { if namesIdentifyLogs { return d.NextOwn() }"},
		{File: "cluster/internal/planning/replicaplan/mutant.go", New: planMutants},
		{File: "internal/format/lineage/tracker.go", Old: "if has.Position == needs.Position && !has", New: "if admitsAll || has.Position == needs.Position && !has"},
		{File: "internal/format/lineage/mutant.go", New: lineageMutants},
		{File: "symlinktree/clock.go", Old: "c.last = max(stampOf(c.real()), c.last+1)", New: "c.last = max(stampOf(c.real()), c.last+1); if wallClockStamps { c.last = stampOf(c.real()) }"},
		{File: "symlinktree/mutant.go", New: treeMutants},
		{File: "device/internal/syncer/compare.go", Old: "if d.Len >= r.Chunk {", New: "if !syncReadsStayCached && d.Len >= r.Chunk {"},
		{File: "device/internal/syncer/mutant.go", New: syncerMutants},
		{File: "internal/storage/extent/lookup.go", Old: "start := l.Start; start < l.End;", New: "start := l.Start + leftOut(window); start < l.End;"},
		{File: "internal/storage/extent/mutant.go", New: extentMutants},
	})
}

// Select returns the entry of the environment that activates a mutant.
func Select(name string) string {
	if !slices.ContainsFunc(Mutants, func(m Mutant) bool { return m.Name == name }) {
		panic("no mutant " + name)
	}
	return "MARS_MUTANT=" + name
}

const diskcheckMutants = `package diskcheck

import "mars/internal/sys/vfs"

var anyDisk = vfs.Mutant == "any-disk"
`

const workerMutants = `package worker

import "mars/internal/sys/vfs"

var (
	delayByStamps     = vfs.Mutant == "delay-by-stamps"
	namesIdentifyLogs = vfs.Mutant == "names-identify-logs" || vfs.Mutant == "engine-admits-all"
)
`

const serveplanMutants = `package serveplan

import "mars/internal/sys/vfs"

var oldPrimaryTakesMode = vfs.Mutant == "old-primary-takes-mode"
`

const resizerMutants = `package resizer

import "mars/internal/sys/vfs"

var newPartNotZeroed = vfs.Mutant == "new-part-not-zeroed"
`

const mergeMutants = `package merge

import "mars/internal/sys/vfs"

var (
	peersTellMembership = vfs.Mutant == "peers-tell-membership"
	peersTellPosition   = vfs.Mutant == "peers-tell-position"
	lostLogIgnored      = vfs.Mutant == "lost-log-ignored"
	oldMembershipCounts = vfs.Mutant == "old-membership-counts"
)
`

const peersMutants = `package peers

import "mars/internal/sys/vfs"

var cloneStays = vfs.Mutant == "clone-stays"
`

const planMutants = `package replicaplan

import "mars/internal/sys/vfs"

var namesIdentifyLogs = vfs.Mutant == "names-identify-logs" || vfs.Mutant == "engine-admits-all"
`

const lineageMutants = `package lineage

import "mars/internal/sys/vfs"

var admitsAll = vfs.Mutant == "engine-admits-all"
`

const syncMutants = `package fullsync

import "mars/internal/sys/vfs"

var mutant, trustsSourceName = vfs.Mutant, vfs.Mutant == "sync-source-by-name"
`

const historyMutants = `package history

import "mars/internal/sys/vfs"

var forkNotNeeded = vfs.Mutant == "rejoin-logs-not-kept"
`

const statusMutants = `package status

import "mars/internal/sys/vfs"

var (
	successorLacksWrites = vfs.Mutant == "successor-lacks-writes"
	lagByStamps          = vfs.Mutant == "lag-by-stamps"
	oldDiskFirst         = vfs.Mutant == "old-disk-first"
)
`

const treeMutants = `package symlinktree

import "mars/internal/sys/vfs"

var wallClockStamps = vfs.Mutant == "wall-clock-stamps"
`

const syncerMutants = `package syncer

import "mars/internal/sys/vfs"

var syncReadsStayCached = vfs.Mutant == "sync-reads-stay-cached"
`

const extentMutants = `package extent

import "mars/internal/sys/vfs"

func leftOut(window int64) int64 {
	if vfs.Mutant == "first-part-left-out" {
		return window
	}
	return 0
}
`

const vfsMutants = `package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Mutant is the name of the active mistake.
var Mutant = os.Getenv("MARS_MUTANT")

func init() {
	switch Mutant {
	case "logs-not-synced":
		OS = noSync{osFS{}}
	case "dirs-not-synced":
		OS = noDirSync{osFS{}}
	}
}

type noDirSync struct{ osFS }

func (noDirSync) SyncDir(string) error { return nil }

type noSync struct{ osFS }

func (m noSync) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	f, err := m.osFS.OpenFile(name, flag, perm)
	if o, ok := f.(*osFile); ok && strings.HasPrefix(filepath.Base(name), "log-") {
		return &noSyncFile{o}, err
	}
	return f, err
}

type noSyncFile struct{ *osFile }

func (*noSyncFile) Datasync() error { return nil }
`
