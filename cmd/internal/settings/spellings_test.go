package settings

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"mars/internal/format/input"
	"mars/internal/testkit/spellings"
)

// checkSetting runs a table through a flag and through its line of the file. shown reads the value that marsd prints.
func checkSetting[T comparable](t *testing.T, name string, table spellings.Table[T], shown func(string) (T, error)) {
	read := func(args ...string) (v T, err error) {
		s, err := Read(args)
		if err != nil {
			return v, err
		}
		return shown(values(s)[name])
	}
	key := strings.ToUpper(name)
	table.Check(t, "--"+name, func(text string) (T, error) { return read("--" + key + "=" + text) })
	table.Check(t, name, func(text string) (T, error) { return read("--config", writeFile(t, key+" = '"+text+"'")) })
}

func TestSpellings(t *testing.T) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	New().Flags(flags)
	flags.VisitAll(func(f *pflag.Flag) {
		switch kind := f.Value.Type(); {
		case kind == "duration":
			checkSetting(t, f.Name, spellings.Spans, time.ParseDuration)
		case kind == "size":
			checkSetting(t, f.Name, spellings.Sizes, func(s string) (int64, error) { return input.Size(s, input.Binary) })
		case strings.HasPrefix(kind, "int") && f.Name != "nbd-block-size":
			checkSetting(t, f.Name, spellings.Counts, strconv.Atoi)
		}
	})
	checkSetting(t, "http-names", spellings.Lists, func(s string) (string, error) { return strings.Trim(s, "[]"), nil })
	spellings.Sizes.Check(t, "the limit of a pool", func(text string) (int64, error) {
		s, err := Read([]string{"--pools=fast DIR=/p Limit=" + text + " site=east"})
		if err != nil {
			return 0, err
		}
		return s.Pools[0].Limit, nil
	})
}
