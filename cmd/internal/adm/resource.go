package adm

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"mars/cluster/status"
	"mars/cmd/internal/macro"
	"mars/logfile"
	"mars/symlinktree"
)

// minDisk is the size in bytes that a disk must exceed.
const minDisk = 65536

// The logs of a resource that is created again begin numberGap behind the last number of its deleted predecessor, or less far when the
// numbers run out. Each resource has at least minNumbers numbers.
const (
	numberGap  = 100_000
	minNumbers = 10_000
)

// firstLog returns the number of the first log of a resource. old is the highest log number of a deleted resource of that name, or 0. The
// result is 0 if all numbers are used up.
func firstLog(old int64) int {
	switch left := logfile.MaxSeq - old; {
	case old <= 0:
		return 1
	case left <= minNumbers:
		return 0
	default:
		return int(old + min(numberGap, max(1, (left-minNumbers)/(minNumbers/2))))
	}
}

func resourceVerbs() []verb {
	return []verb{
		{name: "create-resource", args: "RES DISK [DEVICE [SIZE]]", help: "make a new resource of a disk; this node becomes its primary",
			res: oneRes, min: 1, max: 3, single: true, newResource: true, mounted: true, each: createResource},
		{name: "join-resource", args: "RES DISK [DEVICE [SIZE]]", help: "make a disk of this node a replica; its content is lost",
			res: oneRes, min: 1, max: 3, single: true, newResource: true, mounted: true, watch: true, each: joinResource},
		{name: "set-disk", args: "RES DISK", help: "use another path for the disk of this node, with the same content", res: oneRes, min: 1, max: 1, single: true, each: exclusive(setDisk)},
		{name: "leave-resource", args: "RES", help: "give up the replica of this node; its disk stays as it is", res: oneRes, ends: true, each: exclusive(leaveResource)},
		{name: "delete-resource", args: "RES", help: "remove what is left of a resource without members", res: oneRes,
			anyResource: true, ends: true, each: deleteResource},
	}
}

// diskArgs are the arguments of create-resource and join-resource.
type diskArgs struct {
	disk, device string
	size         int64 // wanted, 0 = not given
	file         int64 // size of the sparse file to make as the disk, 0 = the disk is there
}

func parseDiskArgs(res string, args []string) (diskArgs, error) {
	a := diskArgs{disk: args[0], device: res}
	if !filepath.IsAbs(a.disk) {
		size, err := ParseSize(a.disk)
		if err != nil || size == 0 {
			return a, usage("disk %q is neither an absolute path nor a size", a.disk)
		}
		a.file = size
	}
	if err := symlinktree.ValidNewValue(a.disk); err != nil {
		return a, usage("disk: %v", err)
	}
	if len(args) > 1 {
		a.device = args[1]
		if _, err := ParseSize(a.device); err == nil && len(args) == 2 && a.device != res {
			return a, &usageError{msg: fmt.Sprintf("%q is a size, but the third word is the name of the device", a.device),
				hint: fmt.Sprintf("the size is the fourth word: %s %s %s %s", res, a.disk, res, a.device)}
		}
	}
	if err := symlinktree.ValidName(a.device); err != nil {
		return a, usage("device name %q: %v", a.device, err)
	}
	if len(args) > 2 {
		size, err := ParseSize(args[2])
		if err != nil {
			return a, usage("%v", err)
		}
		if a.size = size; size == 0 {
			return a, usage("size 0 makes no sense")
		}
	}
	return a, nil
}

// makeDisk creates a sparse file as the disk if the command names a size instead of a disk. The file is beside the links of the tree, and
// stays when the host leaves the resource. undo deletes a new file if err is not nil.
func (j *job) makeDisk(a *diskArgs) (undo func(err error) error, err error) {
	keep := func(err error) error { return err }
	if a.file == 0 {
		return keep, nil
	}
	rel := symlinktree.LocalPath(j.host, "disk-"+string(j.r))
	a.disk = filepath.Join(j.tree.Root(), rel)
	switch {
	case j.host != j.node:
		return nil, refuse("run it there, or name a disk", "a file for %s can only be made on that host", j.host)
	case j.opt.dryRun:
		j.print("DRY_RUN: would create a sparse file '%s' of %d bytes\n", a.disk, a.file)
		return keep, nil
	}
	if err := j.makeDir(filepath.Dir(rel)); err != nil {
		return nil, err
	}
	f, err := j.env.FS.OpenFile(a.disk, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return keep, nil // the file is from an earlier membership, or from this command before
	}
	if err != nil {
		return nil, err
	}
	undo = func(err error) error {
		if err != nil {
			err = errors.Join(err, j.env.FS.Remove(a.disk))
		}
		return err
	}
	if err := errors.Join(f.Truncate(a.file), f.Close(), j.env.FS.SyncDir(filepath.Dir(a.disk))); err != nil {
		return nil, undo(err)
	}
	return undo, nil
}

// measureDisk returns the size of the disk. It opens the disk as marsd does, which fails if the disk is in use.
func (j *job) measureDisk(a diskArgs) (int64, error) {
	disk := a.disk
	if a.file > 0 && j.opt.dryRun {
		return a.file, nil // the file does not exist yet
	}
	size, err := j.env.DiskSize(disk, !j.forced())
	if err != nil {
		return 0, refuse("name a block device or a regular file that nothing else uses", "disk %s cannot be used: %v", disk, err)
	}
	return size, nil
}

// createInput has what a plan for a new resource depends on beside the tree.
type createInput struct {
	res  symlinktree.Resource
	host string
	diskArgs
	diskSize int64
	block    int64          // logical block size of the disk
	logs     []logfile.Info // in the resource's directory on this node
	force    bool
}

// createPlan is the result of planCreate.
type createPlan struct {
	size    int64
	first   int // number of the first log
	batches [][]op
}

// planCreate returns the batches that create a resource, or refuses. It is pure.
func planCreate(t status.Tree, in createInput) (createPlan, error) {
	r, h := in.res, in.host
	p := createPlan{size: in.size}
	if p.size == 0 {
		p.size = in.diskSize / pageSize * pageSize
	}
	if err := checkCreate(t, in, p.size); err != nil {
		return p, err
	}
	old, _ := t.Get(r.MaxNrPath())
	if p.first = firstLog(macro.Number(old)); p.first == 0 {
		return p, refuse("use another name", "its log numbers are used up (maxnr %s)", old)
	}
	n := p.first
	before := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: n - 1, Origin: h}
	now := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: n, Origin: h, Prev: before.Head()}
	sizeText := strconv.FormatInt(p.size, 10)
	second := append(memberDirs(r, h), mkdir("userspace"), set(r.BlockSizePath(), strconv.FormatInt(in.block, 10)))
	second = append(second, memberLinks(r, h, in.disk, in.device)...)
	second = append(second,
		set(r.PrimaryPath(), h),
		set(r.LastPrimaryPath(), h),
		set(r.SyncStatusPath(h), sizeText),
		set(r.ReplayPath(h), symlinktree.Replay{Seq: n, Origin: h}.String()),
		set(r.VersionPath(n-1, h), before.String()),
		set(r.VersionPath(n, h), now.String()),
	)
	if n > 1 {
		second = append(second, set(r.SkipCheckPath(h), strconv.Itoa(n)))
	}
	second = append(second, set(r.MaxNrPath(), strconv.Itoa(n)))
	p.batches = [][]op{
		// The log comes first: if two commands run at the same time, one fails there, before it has changed anything.
		{createLog(r.LogPath(n, h)), set(r.SizePath(), sizeText)},
		second,
		{set(r.TodoPath(h, symlinktree.SwitchAttach), "1")},
	}
	return p, nil
}

// memberDirs makes the directories of a member.
func memberDirs(r symlinktree.Resource, h string) []op {
	return []op{
		mkdir(r.Path("userspace")), mkdir(r.Path("defaults")), mkdir(r.Path("defaults-" + h)), mkdir(r.Path("local-" + h)),
		mkdir(r.ActualDir(h)), mkdir(r.TodoDir(h)),
	}
}

// memberLinks sets the disk and the device of a new member, and turns all its switches on, except attach, which comes last.
func memberLinks(r symlinktree.Resource, h, disk, device string) []op {
	return []op{
		set(r.DataPath(h), disk), set(r.DevicePath(h), device), set(r.ActualPath(h, "if-on"), "0"), set(r.TodoPath(h, symlinktree.SwitchAttach), "0"),
		set(r.TodoPath(h, symlinktree.SwitchConnect), "1"), set(r.TodoPath(h, symlinktree.SwitchSync), "1"), set(r.TodoPath(h, symlinktree.SwitchAllowReplay), "1"),
	}
}

func checkCreate(t status.Tree, in createInput, size int64) error {
	r, h := in.res, in.host
	if err := checkDiskUse(t, r, h, in.diskArgs); err != nil {
		return err
	}
	switch {
	case size > in.diskSize:
		return refuse("enlarge the disk, or ask for less", "size %d is more than the %d bytes of %s", size, in.diskSize, in.disk)
	case size <= minDisk:
		return refuse("", "%d bytes are too few for a resource: more than %d are needed", size, minDisk)
	case in.force:
		return nil
	}
	if err := checkNew(t, r); err != nil {
		return err
	}
	return checkLeftovers(t, r, h, in.logs, 0)
}

// checkNew refuses to create a resource that has members.
func checkNew(t status.Tree, r symlinktree.Resource) error {
	for _, m := range status.Peers(t, string(r)) {
		if has(t, r.ReplayPath(m)) {
			return refuse(fmt.Sprintf("marsadm join-resource %s DISK makes this node a further member", r), "it exists already: members %s",
				words(status.Members(t, string(r))))
		}
	}
	return nil
}

// checkDiskUse refuses a disk or a device name that another resource on the host uses.
func checkDiskUse(t status.Tree, r symlinktree.Resource, host string, a diskArgs) error {
	for _, name := range status.Resources(t) {
		o := symlinktree.Resource(name)
		if o == r {
			continue
		}
		if d, ok := t.Get(o.DataPath(host)); ok && d == a.disk {
			return refuse("name another disk", "disk %s is used by resource %s", a.disk, o)
		}
		if d, ok := t.Get(o.DevicePath(host)); ok && d == a.device {
			return refuse("name another device", "device name %s is used by resource %s", a.device, o)
		}
	}
	return nil
}

// checkLeftovers refuses to create a replica while there are logs or version links of an earlier membership whose number is at least
// from.
func checkLeftovers(t status.Tree, r symlinktree.Resource, host string, logs []logfile.Info, from int) error {
	var found []string
	for _, l := range logs {
		if l.Name.Host == host && l.Name.Seq >= from {
			found = append(found, l.Name.String())
		}
	}
	replaced := status.Unconfirmed(t, string(r), host) // planJoin deletes its version links
	for _, e := range t.List(r.Dir()) {
		if n, h, ok := symlinktree.NumberedOf(filepath.Base(e.Path), "version"); ok && h == host && n >= from && !replaced {
			found = append(found, filepath.Base(e.Path))
		}
	}
	if len(found) == 0 {
		return nil
	}
	if len(found) > 3 {
		found = append(found[:3], "...")
	}
	return refuse(fmt.Sprintf("marsadm log-purge-all %s, or --force", r), "there are leftovers of a former membership: %s", strings.Join(found, " "))
}

func createResource(ctx context.Context, j *job) error {
	a, err := parseDiskArgs(string(j.r), j.args)
	if err != nil {
		return err
	}
	return j.exclusively(ctx, "", func() error {
		undo, err := j.makeDisk(&a)
		if err != nil {
			return err
		}
		if !j.forced() && resourceCreated(j.tree, j.r, j.host, a) {
			j.done("resource %s exists already, with %s on %s\n", j.r, a.disk, j.host)
			return nil
		}
		return undo(j.createResource(ctx, a))
	})
}

func (j *job) createResource(ctx context.Context, a diskArgs) error {
	in := createInput{res: j.r, host: j.host, diskArgs: a, logs: j.logs().List(string(j.r)), force: j.forced()}
	// The disk of an existing resource is in use, so it must not be opened before these checks.
	if !j.forced() {
		if err := checkNew(j.tree, j.r); err != nil {
			return err
		}
	}
	err := checkDiskUse(j.tree, j.r, j.host, a)
	if err != nil {
		return err
	}
	if in.diskSize, err = j.measureDisk(a); err != nil {
		return err
	}
	if in.block = symlinktree.DefaultBlockSize; a.file == 0 {
		if in.block, err = j.env.BlockSize(a.disk); err != nil {
			return err
		}
	}
	p, err := planCreate(j.tree.Snapshot(), in)
	if err != nil {
		return err
	}
	for _, b := range p.batches {
		if err := j.apply(b); err != nil {
			return err
		}
	}
	if err := j.trigger(exchangeChanges); err != nil {
		return err
	}
	if rest := in.diskSize % pageSize; a.size == 0 && rest != 0 {
		j.done("the last %d bytes of %s are not used: sizes are multiples of %d\n", rest, a.disk, pageSize)
	}
	j.done("created resource %s: %d bytes on %s, primary %s\n", j.r, p.size, a.disk, j.host)
	if runs, err := j.findDaemon(ctx); !runs && err == nil {
		j.warn("marsd does not run on %s: the device appears when it is started", j.node)
	}
	return nil
}

// checkDelete refuses to delete a resource with members, unless forced. It is pure.
func checkDelete(t status.Tree, r symlinktree.Resource, force bool) error {
	if peers := status.Peers(t, string(r)); len(peers) > 0 && !force {
		return refuse(fmt.Sprintf("marsadm leave-resource %s on each of them (deactivate guests), or --force", r), "it is still in use by: %s", words(peers))
	}
	return nil
}

// askPrimaries asks other hosts with a device of the resource for its present users.
func (j *job) askPrimaries(ctx context.Context) {
	var hosts []string
	for _, m := range symlinktree.Members(j.tree, j.r) {
		if v, _ := j.tree.Get(j.r.ActualPath(m, "is-primary")); symlinktree.Switch(v) && m != j.node {
			hosts = append(hosts, m)
		}
	}
	if len(hosts) == 0 || j.opt.dryRun || !j.daemonRuns() {
		return
	}
	ctx, cancel := j.within(ctx, leaveGrace)
	defer cancel()
	if silent, err := j.ask(ctx, hosts, string(j.r), exchangeChanges); err != nil || len(silent) > 0 {
		j.warn("%s does not answer: its device may be in use", words(hosts))
	}
}

// deletionLoss describes the members of a resource that is deleted although it has some. It is pure.
func deletionLoss(t status.Tree, r symlinktree.Resource) string {
	size, _ := t.Get(r.SizePath())
	var members []string
	for _, m := range symlinktree.Members(t, r) {
		disk, _ := t.Get(r.DataPath(m))
		text := m + ": disk " + disk
		if v, _ := t.Get(r.ActualPath(m, "is-primary")); symlinktree.Switch(v) {
			text += fmt.Sprintf(", primary, open clients: %d", openClients(t, r, m))
		}
		members = append(members, text)
	}
	bytes := macro.Number(size)
	return fmt.Sprintf("%s with %d bytes (%s) is taken from its members; their disks stay as they are. %s", r, bytes, status.HumanNumber(float64(bytes)), strings.Join(members, "; "))
}

func openClients(t status.Tree, r symlinktree.Resource, host string) int64 {
	v, _ := t.Get(r.ActualPath(host, "open-count"))
	return macro.Number(v)
}

// checkDeviceClosed refuses to delete a resource while its device is open. explicit is set by --force --force and overrides that. It is
// pure.
func checkDeviceClosed(t status.Tree, r symlinktree.Resource, explicit bool) error {
	for _, m := range symlinktree.Members(t, r) {
		if n := openClients(t, r, m); n > 0 && !explicit {
			return refuse(fmt.Sprintf("close the device, or --force --force: then it vanishes as soon as its clients have closed it, and nothing replicates what they write until then; marsadm why %s names them", r),
				"its device on %s is open (%d)", m, n)
		}
	}
	return nil
}

// planDelete deletes all links and logs of the resource except maxnr, which keeps the log numbers of a new resource of this name apart
// from the old ones. The membership goes first, because a host that is no member does not write its status again.
func planDelete(t status.Tree, r symlinktree.Resource, logs []logfile.Info) []op {
	var first, batch []op
	if len(symlinktree.Members(t, r)) > 0 {
		first = append(first, set(r.DeletedPath(), "1"))
	}
	for _, dir := range t.Dirs(r.Dir()) {
		for _, e := range t.List(r.Path(filepath.Base(dir))) {
			if symlinktree.Replicated(e.Path) && e.Path != r.DeletedPath() {
				batch = append(batch, del(e.Path))
			}
		}
	}
	for _, l := range logs {
		batch = append(batch, del(r.Path(l.Name.String())))
	}
	for _, e := range t.List(r.Dir()) {
		if _, member := symlinktree.HostOf(filepath.Base(e.Path), "data"); member {
			first = append(first, del(e.Path))
		} else if e.Path != r.MaxNrPath() {
			batch = append(batch, del(e.Path))
		}
	}
	return append(first, batch...)
}

func deleteResource(ctx context.Context, j *job) error {
	if err := checkDelete(j.tree, j.r, j.forced()); err != nil {
		return err
	}
	if len(symlinktree.Members(j.tree, j.r)) > 0 {
		j.askPrimaries(ctx)
		j.warn("%s", deletionLoss(j.tree, j.r))
		if err := checkDeviceClosed(j.tree, j.r, j.opt.force > 1); err != nil {
			return err
		}
	}
	return j.apply(planDelete(j.tree.Snapshot(), j.r, j.logs().List(string(j.r))))
}

// checkLeave refuses unless host is a member that is down and not primary. elsewhere is set if the command runs on another host. It is
// pure.
func checkLeave(t status.Tree, r symlinktree.Resource, host string, elsewhere, force bool) error {
	if !has(t, r.DataPath(host)) && !has(t, r.ReplayPath(host)) && !force {
		return refuse("", "%s does not store it", host)
	}
	if status.Unconfirmed(t, string(r), host) {
		return nil // role and switches are those of the machine before it was installed again
	}
	if err := checkNotPrimary(t, r, host, force); err != nil {
		return err
	}
	if force {
		return nil
	}
	gone := ""
	if elsewhere {
		gone = "; or --force, if marsd will never run on " + host + " again"
	}
	// Not all links in this directory are switches: there are limits and delays, too.
	for _, sw := range []string{symlinktree.SwitchAllowReplay, symlinktree.SwitchAttach, symlinktree.SwitchConnect, symlinktree.SwitchSync} {
		p := r.TodoPath(host, sw)
		if v, _ := t.Get(p); symlinktree.Switch(v) {
			return refuse(fmt.Sprintf("marsadm down %s", r)+gone, "switch %s is not off", p)
		}
	}
	for _, e := range t.List(r.ActualDir(host)) {
		if strings.HasPrefix(filepath.Base(e.Path), "is-") && symlinktree.Switch(e.Value) {
			return refuse(fmt.Sprintf("marsadm down %s, and wait until it is", r)+gone, "%s says that it is still at work (%s)", e.Path, e.Value)
		}
	}
	return checkNotLast(t, r, host)
}

// checkSilent refuses to remove another host by force if it has been heard after since and uses its disk: it would write its links again.
func (j *job) checkSilent(since symlinktree.Stamp) error {
	attach, _ := j.tree.Get(j.r.TodoPath(j.host, symlinktree.SwitchAttach))
	v, _ := j.tree.Get(symlinktree.ActualPath(j.host, "time"))
	last, err := symlinktree.ParseStamp(v)
	if j.host == j.node || !symlinktree.Switch(attach) || err != nil || last <= since {
		return nil
	}
	return refuse(fmt.Sprintf("on %s: marsadm down %s; marsadm leave-resource %s", j.host, j.r, j.r), "%s is alive and uses its disk; --force takes out only a silent host", j.host)
}

// checkNotLast refuses to remove the only complete replica: the other members could never become primary.
func checkNotLast(t status.Tree, r symlinktree.Resource, host string) error {
	complete := func(h string) bool { return checkSynced(t, r, h) == nil }
	others := strings.Fields(othersOf(t, r, host))
	if len(others) == 0 || needsSync(t, r, host) || slices.ContainsFunc(others, complete) {
		return nil
	}
	return refuse(fmt.Sprintf("marsadm up %s, and wait until view-is-consistent is 1 elsewhere; --force gives the data up", r),
		"it has the only complete replica: the full sync of %s is not finished, or not replayed to its end", strings.Join(others, " and "))
}

// checkNotPrimary refuses if host is primary. The original waits until old status links do not count any more. Here the caller has asked
// for current ones.
func checkNotPrimary(t status.Tree, r symlinktree.Resource, host string, force bool) error {
	p, _ := t.Get(r.PrimaryPath())
	if v, _ := t.Get(r.ActualPath(host, "is-primary")); symlinktree.Switch(v) && !force {
		if p != host && p != "" && p != symlinktree.NoHost {
			return refuse(fmt.Sprintf("close the device (marsadm why %s names its users): the role goes then by itself", r), "%s is still its actual primary, beside %s", host, p)
		}
		return refuse(fmt.Sprintf("close the device and run marsadm secondary %s, or hand over with marsadm primary %s elsewhere", r, r), "%s is its actual primary", host)
	}
	if p == host && !force {
		return refuse(fmt.Sprintf("marsadm secondary %s, or hand over with marsadm primary %s elsewhere", r, r), "%s is its designated primary", host)
	}
	return nil
}

// planLeave removes a member. The original also removes the directories. Here they stay, for a later join.
func planLeave(t status.Tree, r symlinktree.Resource, host string) []op {
	batch := delAll(t, r.ReplayPath(host), r.DataPath(host), r.SyncStatusPath(host), r.SyncPosPath(host), r.SkipCheckPath(host),
		r.VerifyStatusPath(host), r.SyncSourcePath(host), r.ResyncPath(host), r.FakedPath(host), r.SyncFromPath(host), r.ConnectPath(host), r.DevicePath(host), r.ActSizePath(host))
	for _, dir := range []string{r.ActualDir(host), r.Path("defaults-" + host), r.TodoDir(host)} {
		for _, e := range t.List(dir) {
			batch = append(batch, del(e.Path))
		}
	}
	return batch
}

// othersOf returns the other members that have a position, separated by blanks.
func othersOf(t status.Tree, r symlinktree.Resource, host string) string {
	var out []string
	for _, m := range replayMembers(t, r) {
		if m != host {
			out = append(out, m)
		}
	}
	return strings.Join(out, " ")
}

func leaveResource(ctx context.Context, j *job) error {
	if err := checkLeave(j.tree, j.r, j.host, j.host != j.node, j.forced()); err != nil {
		return err
	}
	asked := j.tree.Clock().Now()
	if _, err := j.waitCluster(ctx, string(j.r), exchangeChanges); err != nil && !j.forced() {
		return err
	}
	if err := checkLeave(j.tree, j.r, j.host, j.host != j.node, j.forced()); err != nil {
		return err
	}
	if err := j.checkSilent(asked); err != nil {
		return err
	}
	if err := j.removeMember(ctx); err != nil {
		return err
	}
	if len(status.Members(j.tree, string(j.r))) == 0 || j.opt.dryRun {
		return nil
	}
	// The other members have to know before the last logs and links can be cleaned up.
	ctx, cancel := j.within(ctx, leaveGrace)
	defer cancel()
	if _, err := j.waitCluster(ctx, string(j.r), exchangeChanges); err != nil {
		j.warn("%s has left %s, but not every peer has confirmed it yet: %v", j.host, j.r, err)
	}
	return j.purge(false)
}

// removeMember ends the membership of the job's host, and deletes its logs, links and units that are not needed any more.
func (j *job) removeMember(ctx context.Context) error {
	disk, _ := j.tree.Get(j.r.DataPath(j.host))
	j.warnOnlyHere(othersOf(j.tree, j.r, j.host), disk)
	if err := j.apply(planLeave(j.tree.Snapshot(), j.r, j.host)); err != nil {
		return err
	}
	if err := j.purge(false); err != nil {
		return err
	}
	j.removeUnits(ctx)
	return nil
}

// errRace is the error of a join whose first log was deleted meanwhile.
var errRace = errors.New("the primary went on to another log meanwhile")
