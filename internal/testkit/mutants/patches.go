package mutants

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"mars/internal/testkit/overlay"
)

// Patches returns the changes of the sources that build all mutants of a list into a program. Other patches of the same
// files must come first, because these repeat the text of functions.
func Patches(list []Mutant) ([]overlay.Patch, error) {
	sources, err := newSources()
	if err != nil {
		return nil, err
	}
	var patches []overlay.Patch
	for _, m := range list {
		changed, err := m.patches(sources)
		if err != nil {
			return nil, fmt.Errorf("mutant %q: %w", m.Name, err)
		}
		for _, patch := range changed {
			if !slices.Contains(patches, patch) {
				patches = append(patches, patch)
			}
		}
	}
	return patches, nil
}

// patches returns the changes that give each function of the mutant its second body.
func (m Mutant) patches(sources *sources) (patches []overlay.Patch, err error) {
	var functions []function
	bodies := map[function]string{}
	for _, edit := range append([]Edit{m.Edit}, m.Also...) {
		f, err := sources.find(edit.In)
		if err != nil {
			return nil, err
		}
		if _, seen := bodies[f]; !seen {
			functions = append(functions, f)
			bodies[f] = f.body
		}
		if bodies[f], err = edit.apply(bodies[f]); err != nil {
			return nil, err
		}
	}
	for _, f := range functions {
		patches = append(patches, selectorFile(f), secondBody(f, m.Name, bodies[f]))
	}
	return patches, nil
}

// apply returns the statements of a function with the mistake.
func (e Edit) apply(body string) (string, error) {
	if e.Old == "" {
		return "{\n" + e.New + "\n}\n" + body, nil
	}
	if n := strings.Count(body, e.Old); n != 1 {
		return "", fmt.Errorf("%s: %w: %d times instead of once: %q", e.In, overlay.ErrNoMatch, n, e.Old)
	}
	return strings.Replace(body, e.Old, strings.ReplaceAll(e.New, "OLD", e.Old), 1), nil
}

// selectorFile returns the file from which the package of f learns the active mutant.
func selectorFile(f function) overlay.Patch {
	return overlay.Patch{
		File: filepath.Join(filepath.Dir(f.file), "activemutant.go"),
		New:  fmt.Sprintf(`package %s; import "os"; var activeMutant = os.Getenv(%q)`, f.pkg, selector),
	}
}

// secondBody returns the patch that lets f run other statements while the named mutant is active.
func secondBody(f function, name, body string) overlay.Patch {
	call := fmt.Sprintf("func() %s {%s\n}()", f.results, body)
	statements := "return " + call
	if f.results == "" {
		statements = call + "; return"
	}
	// The line directive lets stack traces and failures name the lines of the sources.
	branch := fmt.Sprintf("if activeMutant == %q { %s }; /*line %s:%d*/", name, statements, f.file, f.line)
	return overlay.Patch{File: f.file, Old: f.head, New: f.head + branch}
}
