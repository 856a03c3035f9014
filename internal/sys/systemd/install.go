package systemd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// File is a unit that needs no template, or an addition to a unit of the administrator.
type File struct {
	Unit   string
	DropIn bool // it is an addition. That also applies after a boot, before any program has run
	Text   string
}

// Owner is the resource for which a File is installed.
type Owner struct{ Root, Resource string }

const dropInName = "mars.conf"

// header has other keys than that of a template's unit, so Remove leaves the file alone.
func (o Owner) header() string {
	return fmt.Sprintf("%[1]sBY marsd\n%[1]sTREE %[2]s\n%[1]sSERVICE %[3]s\n", generatedMarker, o.Root, o.Resource)
}

// Literal returns a path as the value of a setting that is no command.
func Literal(path string) string { return strings.ReplaceAll(path, "%", "%%") }

func (e *Engine) pathOf(f File) string {
	if f.DropIn {
		return filepath.Join(e.cfg.AdminDir, f.Unit+".d", dropInName)
	}
	return filepath.Join(e.cfg.UnitDir, f.Unit)
}

// Overrider returns the path of an administrator's unit that systemd would use instead of f; "" if there is none.
func (e *Engine) Overrider(f File) string {
	path := filepath.Join(e.cfg.AdminDir, f.Unit)
	if _, err := os.Lstat(path); err != nil || f.DropIn {
		return ""
	}
	return path
}

// Installed returns the files of the tree at root by resource, without their texts.
func (e *Engine) Installed(root string) map[string][]File {
	var candidates []File
	units, _ := os.ReadDir(e.cfg.UnitDir) // no directory, no units
	for _, entry := range units {
		candidates = append(candidates, File{Unit: entry.Name()})
	}
	additions, _ := os.ReadDir(e.cfg.AdminDir)
	for _, entry := range additions {
		if unit, isDropIn := strings.CutSuffix(entry.Name(), ".d"); isDropIn {
			candidates = append(candidates, File{Unit: unit, DropIn: true})
		}
	}
	byResource := make(map[string][]File)
	for _, f := range candidates {
		text, _ := os.ReadFile(e.pathOf(f))
		owner := Owner{root, existing{text: string(text)}.header("SERVICE")}
		if strings.HasPrefix(string(text), owner.header()) {
			byResource[owner.Resource] = append(byResource[owner.Resource], f)
		}
	}
	return byResource
}

// Has reports whether all files are installed with these texts.
func (e *Engine) Has(o Owner, files []File) bool {
	for _, f := range files {
		if text, _ := os.ReadFile(e.pathOf(f)); string(text) != o.header()+f.Text {
			return false
		}
	}
	return true
}

// Install replaces the files that an owner has by those in want. It returns those that it has afterwards, also after an
// error. Reload has to follow.
func (e *Engine) Install(o Owner, have, want []File) (installed []File, err error) {
	isIn := func(list []File, f File) bool {
		return slices.ContainsFunc(list, func(other File) bool { return e.pathOf(other) == e.pathOf(f) })
	}
	for _, f := range want {
		writeErr := e.installFile(o, f)
		if writeErr == nil || isIn(have, f) {
			installed = append(installed, f)
		}
		err = errors.Join(err, writeErr)
	}
	for _, f := range have {
		if isIn(want, f) {
			continue
		}
		if removeErr := e.uninstallFile(o, f); removeErr != nil {
			installed = append(installed, f)
			err = errors.Join(err, removeErr)
		}
	}
	return installed, err
}

func (e *Engine) installFile(o Owner, f File) error {
	if err := validUnit(f.Unit); err != nil {
		return err
	}
	if e.isForeign(o, f) {
		return fmt.Errorf("%s exists, and does not belong to the service of %s", e.pathOf(f), o.Resource)
	}
	return replaceFile(e.pathOf(f), o.header()+f.Text, 0o444, time.Now())
}

func (e *Engine) uninstallFile(o Owner, f File) error {
	if e.isForeign(o, f) {
		return nil
	}
	if err := os.Remove(e.pathOf(f)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if f.DropIn {
		_ = os.Remove(filepath.Dir(e.pathOf(f))) // it stays if it has other additions
	}
	return nil
}

func (e *Engine) isForeign(o Owner, f File) bool {
	text, err := os.ReadFile(e.pathOf(f))
	return err == nil && !strings.HasPrefix(string(text), o.header())
}
