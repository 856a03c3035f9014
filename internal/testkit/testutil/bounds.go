package testutil

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"
)

// DocumentedBounds returns section 7 of docs/internals/WIRE-PROTOCOL.md as one line, and the values in its table by name.
func DocumentedBounds(t testing.TB) (told map[string]string, section string) {
	t.Helper()
	_, self, _, _ := runtime.Caller(0)
	doc, err := os.ReadFile(filepath.Join(filepath.Dir(self), "../../../docs/internals/WIRE-PROTOCOL.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, ok := strings.Cut(string(doc), "## 7. Deadlines and bounds")
	if !ok {
		t.Fatal("docs/internals/WIRE-PROTOCOL.md has no section 7")
	}
	told = map[string]string{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([\\w.]+)`[^|]*\\| ([^ |]+) \\|").FindAllStringSubmatch(section, -1) {
		told[m[1]] = m[2]
	}
	return told, strings.Join(strings.Fields(section), " ")
}

// Durations returns the fields of a struct that are durations.
func Durations(config any) map[string]time.Duration {
	out := map[string]time.Duration{}
	v := reflect.ValueOf(config)
	for i := range v.NumField() {
		if d, ok := v.Field(i).Interface().(time.Duration); ok {
			out[v.Type().Field(i).Name] = d
		}
	}
	return out
}
