package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"mars/internal/format/input"
	"mars/internal/storage/archive/store"
	"mars/internal/sys/lists"
)

// Archive is the listing of all objects that a backup target has for one resource. Searches, restores, checks and
// pruning all start from it.
type Archive struct {
	Dir       string   // see ResourceDir
	Chains    []*Chain // the chains that were written with the key
	OtherKeys []string // the names of the other chains
	Bytes     int64    // of all objects
	Objects   int      // the number of listed objects, which leaves out the parts in groups

	others  []*Chain // those of OtherKeys, of which only the names can be used
	store   store.Store
	key     Key
	listed  time.Time      // by the clock of the store
	last    time.Time      // of the newest recovery point, by the clock of its writer; also if that is ignored
	unknown []store.Object // whose names are not those of objects
	decoder func() *zstd.Decoder

	decoding sync.Mutex // held while an object that was read whole is decoded
}

var resourceDir = input.Pattern(`^[^.]+\.[0-9a-f]{8}$`)

// DirsOf returns those of some directories that belong to a resource; with "" to any resource.
func DirsOf(dirs []string, resource string) []string {
	return lists.Filter(dirs, func(dir string) bool {
		named := resource == "" || strings.HasPrefix(dir+".", resource+".")
		return named && resourceDir().MatchString(dir)
	})
}

// IsPlainText reports whether a target has chains, and none of them is encrypted. It lists only their names.
func IsPlainText(ctx context.Context, s store.Store) (bool, error) {
	dirs, err := s.Dirs(ctx)
	if err != nil {
		return false, err
	}
	found := false
	for _, dir := range DirsOf(dirs, "") {
		chains, _, err := s.Select(ctx, store.Query{Prefix: dir + "/", Shallow: true})
		if err != nil {
			return false, err
		}
		for _, chain := range chains {
			words := strings.Split(strings.TrimPrefix(chain.Name, dir+"/"), ".")
			if len(words) != 3 {
				continue
			}
			if words[1] != unencrypted {
				return false, nil
			}
			found = true
		}
	}
	return found, nil
}

// Resources returns the directories of a target that belong to a resource; with "" those of all resources.
func Resources(ctx context.Context, s store.Store, resource string) ([]string, error) {
	dirs, err := s.Dirs(ctx)
	dirs = DirsOf(dirs, "")
	if len(dirs) == 0 {
		if missing := s.Check(ctx); missing != nil {
			return nil, missing
		}
	}
	chosen := DirsOf(dirs, resource)
	switch {
	case err != nil || len(chosen) > 0:
		return chosen, err
	case len(dirs) == 0:
		return nil, fmt.Errorf("the backup target has no resource")
	}
	return nil, fmt.Errorf("the backup target has no resource %s, only %s", resource, strings.Join(dirs, ", "))
}

// Open lists the directory of a resource. Unless storedBefore is zero, it ignores later objects.
func Open(ctx context.Context, s store.Store, dir string, k Key, storedBefore time.Time) (*Archive, error) {
	objects, now, err := s.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	a := &Archive{Dir: dir, Objects: len(objects), store: s, key: k, listed: now, decoder: sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxMap)) // the option is valid
		return d
	})}
	slices.SortFunc(objects, func(x, y store.Object) int { return strings.Compare(x.Name, y.Name) })
	var c *Chain
	for _, o := range objects {
		chain, file, _ := strings.Cut(strings.TrimPrefix(o.Name, dir+"/"), "/")
		name, valid := parseName(file)
		if valid && name.Kind.hasData() && name.Time.After(a.last) {
			a.last = name.Time
		}
		switch words := strings.Split(chain, "."); {
		case !storedBefore.IsZero() && !o.Stored.Before(storedBefore):
			continue
		case !valid || len(words) != 3:
			a.unknown = append(a.unknown, o)
		default:
			if c == nil || c.Name != chain {
				c = &Chain{Name: chain, Host: words[0], archive: a, states: make(map[string]*state)}
				if words[1] == k.ID() {
					a.Chains = append(a.Chains, c)
				} else {
					a.OtherKeys, a.others = append(a.OtherKeys, chain), append(a.others, c)
				}
			}
			c.add(c.newEntry(name, o))
		}
		_, group := name.parsePart()
		a.Bytes += o.Size + group.Bytes
	}
	return a, nil
}

// Resource returns the name of the resource.
func (a *Archive) Resource() string {
	name, _, _ := strings.Cut(a.Dir, ".")
	return name
}

// Last returns the time of the last recovery point of any key, by the names of the objects.
func (a *Archive) Last() time.Time { return a.last }

// Chain returns the chain with a name, which can be empty.
func (a *Archive) Chain(name string) *Chain {
	if i := slices.IndexFunc(a.Chains, func(c *Chain) bool { return c.Name == name }); i >= 0 {
		return a.Chains[i]
	}
	return &Chain{Name: name, archive: a}
}

// BytesByHost returns the size of the largest chain of each writer, whatever its key.
func (a *Archive) BytesByHost() map[string]int64 {
	sizes := make(map[string]int64)
	for _, c := range slices.Concat(a.Chains, a.others) {
		sizes[c.Host] = max(sizes[c.Host], c.Bytes())
	}
	return sizes
}

// KeyProblem tells why the key does not fit some chains; "" if it fits all.
func (a *Archive) KeyProblem() string {
	if len(a.OtherKeys) == 0 {
		return ""
	}
	subject := a.Dir + "/" + a.OtherKeys[0]
	switch {
	case a.key.ID() == unencrypted:
		return subject + " is encrypted: give --key FILE; the data needs restore.key"
	case strings.Contains(subject, "."+unencrypted+"."):
		return subject + " is not encrypted, so the key cannot prove its origin: leave out --key to read it"
	}
	return subject + " was written with another key: give --key with the restore.key of that time"
}
