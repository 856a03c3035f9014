package cli

import (
	"flag"
	"reflect"
	"strings"
	"testing"
	"time"

	"mars/cmd/marsadm/macro"
	"mars/internal/testkit/testutil"
	"mars/logfile"
)

var recordReleased = flag.Bool("record-released", false, "store today's interface, for a new release")

// TestReleasedInterface: all commands, options, views and JSON keys of released versions still exist, because scripts
// use them.
func TestReleasedInterface(t *testing.T) {
	testutil.CheckReleased(t, *recordReleased, interfaceOfScripts())
}

// macroDocument has the keys of `view-NAME --json`.
type macroDocument struct {
	jsonHead
	View   string   `json:"view"`
	Host   string   `json:"host"`
	Args   []string `json:"args"`
	Values []struct {
		Resource string `json:"resource"`
	} `json:"values"`
}

// interfaceOfScripts lists what scripts can use, one item a line: commands, options, views with the JSON key of their
// value, and the typed keys of the JSON documents.
func interfaceOfScripts() map[string]bool {
	items := map[string]bool{}
	for _, v := range allVerbs() {
		items["command "+v.name] = true
	}
	for _, o := range allOptions() {
		item := "option --" + o.name
		if !o.needsValue() {
			item += " [value]"
		}
		items[item] = true
	}
	for _, m := range macro.All() {
		items["view "+m.Name+" "+macro.KindOf(m.Name).Key()] = true
	}
	for name, doc := range map[string]any{
		"view": viewDocument{}, "view-NAME": macroDocument{}, "check": checkDocument{}, "why": whyDocument{}, "tree": treeDocument{},
		"status": statusDocument{}, "history": historyDocument{}, "snapshot-list": snapshotDocument{}, "timeline": timelineDocument{},
		"report": reportDocument{}, "list": listDocument{}, "result": resultDocument{}, "log-dump": logfile.DumpRecord{}, "log-dump-defect": logfile.DumpDefect{},
	} {
		addKeys(items, "json "+name+" ", reflect.TypeOf(doc))
	}
	return items
}

// addKeys adds the keys of a JSON object, and of the objects in it.
func addKeys(items map[string]bool, prefix string, t reflect.Type) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	for f := range t.Fields() {
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && key == "" {
			addKeys(items, prefix, f.Type)
			continue
		}
		if !f.IsExported() || key == "-" {
			continue
		}
		path, of := prefix+key, f.Type
		for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
			if of.Kind() == reflect.Slice {
				path += "[]"
			}
			of = of.Elem()
		}
		if of == reflect.TypeFor[time.Time]() {
			of = reflect.TypeFor[string]()
		}
		switch of.Kind() {
		case reflect.Struct:
			items[path+" object"] = true
			addKeys(items, path+".", of)
		case reflect.Int, reflect.Int64, reflect.Uint64, reflect.Float64:
			items[path+" number"] = true
		default:
			items[path+" "+of.Kind().String()] = true
		}
	}
}
