package settings

import (
	"errors"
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
		s, err := readStrictly(args)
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
		s, err := readStrictly([]string{"--pools=fast DIR=/p Limit=" + text + " site=east"})
		if err != nil {
			return 0, err
		}
		return s.Pools[0].Limit, nil
	})
}

// readStrictly is Read with a warning as an error.
func readStrictly(args []string) (*Settings, error) {
	s, err := Read(args)
	if err == nil && len(s.Warnings()) > 0 {
		err = errors.New(s.Warnings()[0])
	}
	return s, err
}

// The settings of version 0.3 keep their meaning, also when their printed form is read again.
func TestReleasedSpellings(t *testing.T) {
	for _, c := range []struct{ name, text, want, warning string }{
		{"cron", "10M", "10m", "10m for minutes, or 300d"},
		{"pools", "a Thin=yes dir=/p Limit=10M", "a dir=/p limit=10M Thin=yes", "label, not as thin=yes"},
		{"pools", "a LVM=no dir=/p", "a dir=/p LVM=no", "label, not as lvm=no"},
		{"pools", "a dir=/p Limit=10g", "a dir=/p Limit=10g", "label, not as limit=10g"},
		{"pools", "a dir=/p Limit=1G limit=2G", "a dir=/p limit=2G Limit=1G", "one limit"},
		{"pools", "a dir=/p limit=1G limit=2G", "a dir=/p limit=2G", "2G, not 1G"},
		{"pools", "a dir=/p site=a Site=b", "a dir=/p Site=b site=a", "further label"},
	} {
		for _, text := range []string{c.text, c.want} {
			s, err := Read([]string{"--config", writeFile(t, c.name+" = "+text)})
			if err != nil {
				t.Fatal(err)
			}
			if got := values(s)[c.name]; got != c.want {
				t.Errorf("%q is read as %q, want %q", text, got, c.want)
			}
			if w := s.Warnings(); text == c.text && (len(w) != 1 || !strings.Contains(w[0], c.warning)) {
				t.Errorf("%q has the warnings %q, want one with %q", text, w, c.warning)
			}
		}
	}
}
