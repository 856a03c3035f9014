package macro

import (
	"embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"sync"
	"syscall"

	"mars/internal/format/input"
)

// maxFile is the maximum size of a macro file in bytes.
const maxFile = 1 << 20

// views are the complex macros: texts of the language. The first line of each is a
// comment with its arguments and its help.
//
//go:embed views/*.tpl
var views embed.FS

// Library finds macros by name: first the NAME.tpl files of an administrator, then the compiled-in macros. The zero Library, or nil, has
// only the latter.
type Library struct {
	files  map[string]string // name -> path
	Notice func(line string) // called once for every file that replaces a compiled-in macro
	mu     sync.Mutex
	parsed map[string]*Program
}

// NewLibrary lists the NAME.tpl files of some directories; the first directory that
// has a name wins. Directories that do not exist are skipped, and files of other users than root and the caller.
func NewLibrary(dirs ...string) (*Library, error) {
	l := &Library{files: map[string]string{}, parsed: map[string]*Program{}}
	for _, dir := range dirs {
		list, err := os.ReadDir(dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, os.ErrPermission) {
			return nil, fmt.Errorf("look for macros: %w", err)
		}
		for _, e := range list {
			name, ok := strings.CutSuffix(e.Name(), ".tpl")
			if ok && name != "" && l.files[name] == "" && trusted(filepath.Join(dir, e.Name())) {
				l.files[name] = filepath.Join(dir, e.Name())
			}
		}
	}
	return l, nil
}

// ForeignOwner returns the owner of a file that belongs neither to root nor to the caller. Macros and hooks run with the rights of the
// caller, and after sudo HOME can be the directory of another user.
func ForeignOwner(st os.FileInfo) (uid uint32, foreign bool) {
	owner, ok := st.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid == 0 || int(owner.Uid) == os.Geteuid() {
		return 0, false
	}
	return owner.Uid, true
}

// trusted reports whether a macro file is there and belongs to root or to the caller.
func trusted(path string) bool {
	st, err := os.Stat(path)
	if err != nil {
		return false
	}
	_, foreign := ForeignOwner(st)
	return !foreign
}

// Files returns the names of the administrator's macros.
func (l *Library) Files() []string {
	var out []string
	if l != nil {
		for name := range l.files {
			out = append(out, name)
		}
		sort.Strings(out)
	}
	return out
}

// definition is a macro found by name: a text or a function.
type definition struct {
	text    *Program
	perHost bool // the first argument is a host
	eval    Func
	macro   *Macro // the compiled-in one of that name, if any
}

// primitivePrefix before a name means the compiled-in macro, even if a file
// replaces it.
const primitivePrefix = "primitive-"

// find looks a name up. The error of an unknown name wraps errUnknown.
func (l *Library) find(name string) (definition, error) {
	base, builtinOnly := strings.CutPrefix(name, primitivePrefix)
	m, known := table()[canonical(base)]
	if l != nil && !builtinOnly {
		if path, ok := l.files[name]; ok {
			p, err := l.load(name, path, known)
			return definition{text: p, macro: m}, err
		}
	}
	switch {
	case !known:
		e := &unknownError{Name: name}
		if near := Nearest(base); near != "" {
			e.Near = near
		}
		return definition{}, e
	case m.Text != nil:
		return definition{text: m.Text, perHost: strings.HasPrefix(m.Args, "{host}"), macro: m}, nil
	}
	return definition{eval: m.Eval, macro: m}, nil
}

// load reads a macro file once.
func (l *Library) load(name, path string, replaces bool) (*Program, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.parsed[name]; p != nil {
		return p, nil
	}
	st, err := os.Stat(path)
	if err == nil && (!st.Mode().IsRegular() || st.Size() > maxFile) {
		err = fmt.Errorf("%s is not a regular file of at most %d bytes", path, maxFile)
	}
	if err == nil && st.Mode().Perm()&0o022 != 0 {
		// texts can write links with the rights of the caller
		err = fmt.Errorf("%s may be written by others than its owner; chmod go-w it", path)
	}
	var data []byte
	if err == nil {
		data, err = os.ReadFile(path)
	}
	if err != nil {
		return nil, fmt.Errorf("macro %s: %w", name, err)
	}
	p, err := ParseFile(name, string(data))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if replaces && l.Notice != nil {
		l.Notice("using macro file " + path)
	}
	l.parsed[name] = p
	return p, nil
}

// Knows reports whether a name stands for a macro.
func (l *Library) Knows(name string) bool {
	if l != nil && l.files[name] != "" {
		return true
	}
	_, ok := Lookup(strings.TrimPrefix(name, primitivePrefix))
	return ok
}

// PerHost reports whether a macro takes no argument or only a host. Scripts pass a host even where it makes no difference.
func (l *Library) PerHost(name string) bool {
	d, err := l.find(name)
	if err != nil || d.macro == nil {
		return false
	}
	overridden := d.text != nil && d.text != d.macro.Text
	if overridden {
		return false
	}
	return d.macro.Args == "" || strings.HasPrefix(d.macro.Args, "{host}")
}

// unknownError is the error for a name that no macro has.
type unknownError struct {
	Name string
	Near string // a macro of a similar name, or empty
}

func (e *unknownError) Error() string {
	s := fmt.Sprintf("unknown macro %q", e.Name)
	if e.Near != "" {
		s += fmt.Sprintf(" (did you mean %s?)", e.Near)
	}
	return s
}

// Is makes errors.Is(err, errUnknown) true.
func (e *unknownError) Is(target error) bool { return target == errUnknown }

// Nearest returns the name of the most similar macro, "" if none is similar.
func Nearest(name string) string {
	best, least := "", 4
	if len(name) > 60 {
		return ""
	}
	for _, m := range All() {
		if d := input.Distance(name, m.Name); d < least && d < len(name) {
			best, least = m.Name, d
		}
	}
	return best
}

// textMacros are the compiled-in complex macros.
func textMacros() []Macro {
	list, err := views.ReadDir("views")
	if err != nil {
		panic(err)
	}
	out := make([]Macro, 0, len(list))
	for _, f := range list {
		data, err := views.ReadFile("views/" + f.Name())
		if err != nil {
			panic(err)
		}
		name := strings.TrimSuffix(f.Name(), ".tpl")
		head, _, _ := strings.Cut(string(data), "\n")
		args, help, ok := strings.Cut(strings.TrimPrefix(head, "#"), ":")
		if !ok {
			panic("views/" + f.Name() + " has no help line")
		}
		out = append(out, Macro{Name: name, Args: strings.TrimSpace(args), Help: strings.TrimSpace(help),
			Text: newProgram(name, string(data), false)})
	}
	return out
}
