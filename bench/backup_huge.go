package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"
)

// hugeImage turns the first backup of a sparse device into one that has data everywhere, in the format of
// docs/internals/ARCHIVE-FORMAT.md. All its parts are copies of the first one, and exist only when they are requested.
// So it can be listed, checked and continued, but not restored.
type hugeImage struct {
	groups string   // their directory in the bucket
	part   []string // the fields of the name of the first part
	data   []byte   // of that part
	end    int64    // of the last part
}

const (
	partBytes  = 16 << 20
	groupBytes = 1000 * partBytes
)

func objectHash(p []byte) string { return fmt.Sprintf("%.16x", sha256.Sum256(p)) }

func (h *hugeImage) name(kind, parent, hash string) string {
	return strings.Join(slices.Concat([]string{h.part[0], kind, parent}, h.part[3:7], []string{hash}), ".")
}

// list calls add for at least one page of the parts after a name that can have a prefix.
func (h *hugeImage) list(prefix, after string, add func(key string, size int64)) {
	starts := make(map[string]int64)
	for start := int64(partBytes); h != nil && start < h.end; start += groupBytes {
		if dir := fmt.Sprintf("%s/%d/", h.groups, start); dir+"~" > after && (strings.HasPrefix(dir, prefix) || strings.HasPrefix(prefix, dir)) {
			starts[dir] = start
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(starts))[:min(3, len(starts))] {
		for at := starts[dir]; at < min(h.end, starts[dir]+groupBytes); at += partBytes {
			add(dir+h.name("part", fmt.Sprintf("%d-%d", at, at+partBytes), h.part[7]), int64(len(h.data)))
		}
	}
}

// serve answers the request for a part, and reports whether it is one.
func (h *hugeImage) serve(w http.ResponseWriter, r *http.Request, key string) bool {
	if h == nil || !strings.HasPrefix(key, h.groups) {
		return false
	}
	data := bytes.Clone(h.data)
	copy(data, objectHash([]byte(key)))
	http.ServeContent(w, r, "", time.Now(), bytes.NewReader(data))
	return true
}

// inflate replaces the only backup of a bucket, which has one part and no key. It returns the stored bytes of the new
// one.
func (b *bucket) inflate(size int64) (total int, err error) {
	parts, _ := filepath.Glob(b.dir + "/*/*/*.part.*")
	images, _ := filepath.Glob(b.dir + "/*/*/*.backup.*")
	if len(parts) != 1 || len(images) != 1 {
		return 0, fmt.Errorf("the bucket has %d parts and %d backups", len(parts), len(images))
	}
	chain, h := filepath.Dir(parts[0])[len(b.dir)+1:], &hugeImage{part: strings.Split(filepath.Base(parts[0]), "."), end: (size/partBytes - 1) * partBytes}
	h.groups = strings.Replace(chain, "/", ".parts/", 1) + "/" + h.part[0]
	image, imageErr := os.ReadFile(images[0])
	if h.data, err = os.ReadFile(parts[0]); err != nil || imageErr != nil {
		return 0, errors.Join(err, imageErr)
	}
	put := func(kind, parent string, header, blobs []byte) (size int) {
		key := chain + "/" + h.name(kind, parent, objectHash(header))
		data := fmt.Appendf(nil, "%s\n%s\n%s", objectHash([]byte(key)), header, blobs)
		total, err = total+len(data), errors.Join(err, os.WriteFile(filepath.Join(b.dir, key), data, 0o600))
		return len(data)
	}
	const ref = `{"end":%d,"hash":"%s","size":%d%s}`
	refs := []string{fmt.Sprintf(ref, partBytes, h.part[7], len(h.data), "")}
	for start := int64(partBytes); start < h.end; start += groupBytes {
		var group []string
		end := min(h.end, start+groupBytes)
		for at := start; at < end; at += partBytes {
			group = append(group, fmt.Sprintf(ref, at+partBytes, h.part[7], len(h.data), ""))
		}
		header, stored := fmt.Appendf(nil, `{"version":2,"parts":[%s]}`, strings.Join(group, ",")), len(group)*len(h.data)
		size := put("index", fmt.Sprintf("%d-%d-%d-%d", start, end, len(group), stored), header, nil)
		refs = append(refs, fmt.Sprintf(ref, end, objectHash(header), size, fmt.Sprintf(`,"group":{"objects":%d,"bytes":%d}`, len(group), stored)))
		total += stored
	}
	lines, fields := bytes.SplitN(image, []byte("\n"), 3), make(map[string]json.RawMessage)
	err = errors.Join(err, json.Unmarshal(lines[1], &fields), os.Remove(images[0]))
	fields["version"], fields["parts"] = []byte("2"), []byte("["+strings.Join(refs, ",")+"]")
	header, _ := json.Marshal(fields) // each value is JSON
	put("backup", "", header, lines[2])
	b.huge.Store(h)
	return total + len(h.data), err
}

// inflate is bucket.inflate, and restarts the node with the state that it has after such a backup.
func (r *backupRun) inflate(b *bucket) error {
	r.node.stop()
	file := filepath.Join(r.node.Root(), "resource-r0", "local-"+r.node.Name, "archives")
	total, inflateErr := b.inflate(r.size)
	state, err := os.ReadFile(file)
	state = regexp.MustCompile(`"Listed":\d+`).ReplaceAll(state, []byte(`"Listed":`+strconv.Itoa(total)))
	if err := errors.Join(inflateErr, err, os.WriteFile(file, state, 0o600), r.node.daemon(r.ctx)); err != nil {
		return err
	}
	return r.node.await()
}

// The goals of the row. It fails if it misses them, because they do not depend on the machine.
const (
	hugeRequests = 20
	hugeMemory   = 150 << 20
)

// hugeTarget measures the worst of some small backups to a huge target, and its listing.
func (r *backupRun) hugeTarget() {
	r.untimed = true
	b, _, stop := r.startBucket()
	defer stop()
	backup := []string{"backup", "r0", "s3://" + bucketName, bucketAccess, "--no-encryption"}
	r.adm(r.node, backup...)
	if r.err == nil {
		r.err = r.inflate(b)
	}
	row := func(what string, requests, memory int64) {
		got := fmt.Sprintf("%d requests, %d MiB", requests, memory>>20)
		r.row(fmt.Sprintf("%s, %.3g TiB in a bucket", what, float64(r.size)/(1<<40)), got, "-", fmt.Sprintf("%d requests, %d MiB", hugeRequests, hugeMemory>>20))
		if r.err == nil && (requests > hugeRequests || memory > hugeMemory) {
			r.err = fmt.Errorf("%s takes %s", what, got)
		}
	}
	most := int64(0)
	b.requests.Store(0)
	for range 8 {
		r.scatter(4096)
		if c := r.adm(r.node, backup...); r.err == nil && !strings.Contains(c.output, "of changes") {
			r.err = fmt.Errorf("the backup is not small: %s", c.output)
		}
		most = max(most, b.requests.Swap(0))
	}
	_, memory := rss(r.node.proc.Pid)
	row("backup of 4 KiB", most, memory)
	debug.FreeOSMemory()
	_ = os.WriteFile("/proc/self/clear_refs", []byte("5"), 0) // else marsadm inherits the peak of this process
	listed := r.adm(r.node, "archive", "list", "s3://"+bucketName, bucketAccess)
	row("`archive list`", b.requests.Load(), listed.memory)
}
