package archiver

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"mars/cluster/model/policy"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/archive"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// settings are what set-archive has configured for a target. For a target that gets only single backups, and no
// continuous archive, only its name is set.
type settings struct {
	Target   string
	Dir      string // the directory of the resource in the target
	Policy   schema.ArchiveRetention
	Interval time.Duration
	Former   []string // the earlier chains that this one continues; see archive.Facts

	Identities []string `json:",omitempty"` // the accepted directories; several if removable disks alternate

	Name     string `json:",omitempty"` // the name from set-target; the archive follows the file of that name
	Revision string `json:",omitempty"` // the revision of that file
	Wished   bool   `json:",omitempty"` // the last change came from the desired state; see IsFromPolicy
}

// target is what this node knows about one backup target. It is saved after each upload, so the store can be ahead of
// it by one object. Nothing refers to that object then.
type target struct {
	settings
	Key    string // the fingerprint of the encryption key
	Secret bool   // the file with the key and the credentials exists; see accessPath
	Chain  string
	Number int64 // the sequence number in the last ID

	Tip      state  // the newest state that is stored
	Cursor   cursor // its place in the retained log; zero: it has none
	LogBytes int64  // the amount of log since the last image

	Day, Step image  // the images on which the next daily and the next step image build
	Pending   image  // the image that is being uploaded
	Base      int64  // stored bytes of the last base
	Gap       string // see schema.ArchiveState

	Listed   int64          // stored bytes of Step and the images below it
	Samples  int64          // how often those were checked
	Outlined string         // the first image with an outline
	Covers   archive.Covers // the ranges that Day and the images before it store in full
	Again    extent.Ranges  // the ranges that the next image stores in full

	Scrubs   int64     // objects that were read back
	Scrubbed time.Time // the time of the last read-back
	Faults   int       // the number of known faults in the chain
	GapFound time.Time // when the last fault was found
	Findings []string  `json:",omitempty"` // faulty objects that the target does not name yet

	Backup policy.Backup `json:",omitzero"` // the status of the last backup

	Digests, PendingDigests imageDigests       // of Step and of Pending
	Verified                schema.VerifyToken // the last scrub after which the target was compared
	Outdated                string             // see archive.Facts

	Oldest, From   time.Time // see schema.ArchiveState
	Pruned, Locked time.Time // when the target was last pruned, and last locked

	Withdrawal withdrawal `json:",omitempty"` // why this second archive ends; "": it does not

	Withheld *target `json:",omitempty"` // only in the file; see unwrapped
}

// state identifies the content of the device at one point in time.
type state struct {
	ID     string // "": none
	At     logfile.Position
	Time   time.Time
	Layout volume.Layout
}

// cursor is a place in the retained log.
type cursor struct {
	Point   uint64
	Segment int
	At      logfile.Position
}

// image is a state with an anchor, which is a hidden snapshot of its content.
type image struct {
	state
	Kind   archive.Kind
	Below  string // the ID of the image since which it has the changes; "": it is a base
	Gap    string // why no log leads to it; "": one does
	Cursor cursor
	Taken  time.Time
	Bytes  int64 // the stored size

	Onto    string // it merges the images above this one, up to Below; "": it merges none
	Volumes string // see archive.Header

	SameLayoutSince string        `json:"Alike"`      // see archive.Header
	Lost            extent.Ranges `json:",omitempty"` // see archive.Header
}

// parent returns the ID of the image on which this incremental image builds.
func (img image) parent() string { return cmp.Or(img.Onto, img.Below) }

// anchorPrefix begins the names of anchors. The chain and the ID of the state follow.
const anchorPrefix = ".archive-"

func (t *target) anchorName(id string) string { return anchorPrefix + t.Chain + "-" + id }

// uses reports whether the target needs an anchor.
func (t *target) uses(anchor string) bool {
	return slices.Contains([]string{t.anchorName(t.Day.ID), t.anchorName(t.Step.ID), t.anchorName(t.Pending.ID)}, anchor)
}

// stateFile has all targets.
type stateFile struct {
	mu      wait.Mutex // held while the file is written
	targets atomic.Pointer[[]target]
}

// storedTargets is the content of the file.
type storedTargets struct {
	Version int
	Targets []target
}

const (
	fileVersion = 1
	maxFile     = 1 << 20
	maxTargets  = 8 // beyond that, the target with the oldest backup is forgotten
)

func (f *stateFile) all() []target { return *f.targets.Load() }

func (f *stateFile) find(match func(target) bool) (target, bool) {
	found := lists.Filter(f.all(), match)
	return append(found, target{})[0], found != nil
}

func (f *stateFile) continuous() (target, bool) {
	return f.find(func(t target) bool { return t.Policy.Keep > 0 })
}

func (a *Archiver) filePath() string {
	return filepath.Join(a.r.Root, schema.Archives.Of(a.r.Res, a.r.Node).Path)
}

// readTargets reads the file of a resource of this node.
func (a *Archiver) readTargets(res symlinktree.Resource) (stored storedTargets, _ error) {
	text, err := vfs.ReadFile(a.r.FS, filepath.Join(a.r.Root, schema.Archives.Of(res, a.r.Node).Path), maxFile)
	if err == nil && (json.Unmarshal(text, &stored) != nil || stored.Version != fileVersion) {
		return storedTargets{}, errors.New("it is damaged, or of a later release")
	}
	stored.Targets = lists.Map(stored.Targets, target.unwrapped)
	return stored, err
}

func (a *Archiver) loadTargets() {
	stored, err := a.readTargets(a.r.Res)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.r.Log.Error("cannot read the targets of archives", logkey.Path, a.filePath(), logkey.Err, err)
	}
	for i, t := range stored.Targets {
		if t.Backup.Target == "" { // release 0.4 has it only in the tree
			stored.Targets[i].Backup = policy.BackupIn(a.r.Tree, a.r.Res, a.r.Node, t.Target)
		}
	}
	a.file.targets.Store(&stored.Targets)
	a.dropAnchors(anchorPrefix)
}

// saveTargets removes some targets and adds others, durably. Then it deletes the anchors that these need no longer.
func (a *Archiver) saveTargets(remove func(target) bool, add ...target) error {
	a.file.mu.Lock()
	defer a.file.mu.Unlock()
	removed := lists.Filter(a.file.all(), remove)
	list := append(slices.DeleteFunc(slices.Clone(a.file.all()), remove), add...)
	if i := slices.IndexFunc(list, func(t target) bool { return t.Policy.Keep == 0 }); len(list) > maxTargets {
		removed = append(removed, list[i])
		list = slices.Delete(list, i, i+1)
	}
	text, err := json.Marshal(storedTargets{fileVersion, list})
	if err == nil && len(list) > 0 {
		err = vfs.WriteFile(a.r.FS, a.filePath(), text, true)
	} else if err == nil {
		err = a.r.Remove(a.filePath())
		_ = a.r.FS.SyncDir(filepath.Dir(a.filePath())) // the directory is gone with a deleted resource
	}
	if err != nil {
		return err
	}
	if before := a.file.targets.Swap(&list); !slices.Equal(backupsOf(*before), backupsOf(list)) {
		a.publishBackups()
	}
	for _, t := range append(removed, add...) {
		a.dropAnchors(t.anchorName(""))
	}
	return nil
}

// dropAnchors deletes the anchors with a prefix that no target needs.
func (a *Archiver) dropAnchors(prefix string) {
	for _, info := range a.cfg.Store.List() {
		if pinned := a.pinned.Load(); pinned != nil && *pinned == info.Name {
			continue
		}
		if _, used := a.file.find(func(t target) bool { return t.uses(info.Name) }); !used && strings.HasPrefix(info.Name, prefix) {
			if err := a.cfg.Store.Delete(info.Name); err != nil {
				a.r.Log.Warn("cannot delete an anchor of the archive", logkey.Err, err)
			}
		}
	}
}

// accessPath returns the file with the Access of the continuous archive.
func (a *Archiver) accessPath() string {
	return filepath.Join(a.cfg.SecretDir, fmt.Sprintf("archive.%s.%s", a.r.Res, a.r.Node))
}

// accessFile is the content of a file with secrets.
type accessFile struct {
	archive.OrderFile
	Target, Chain string // the owner of the secrets; empty in the file that comes with a request
}

// readAccess reads such a file; the zero one for the path "".
func (a *Archiver) readAccess(path string) (access accessFile, err error) {
	if path == "" {
		return access, nil
	}
	text, err := vfs.ReadFile(a.r.FS, path, maxFile)
	if err == nil && json.Unmarshal(text, &access) != nil {
		err = fmt.Errorf("%s is damaged", path)
	}
	return access, err
}

// accessOf returns the Access of the continuous archive.
func (a *Archiver) accessOf(t target) (archive.Access, error) {
	if !t.Secret {
		return archive.Access{}, nil
	}
	file, err := a.readAccess(a.accessPath())
	if err == nil && (file.Target != t.Target || file.Chain != t.Chain) {
		err = errors.New("a change of the key or of the target is unfinished: repeat marsadm set-archive")
	}
	return file.Access, err
}
