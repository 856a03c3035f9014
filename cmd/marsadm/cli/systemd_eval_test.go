package cli

import (
	"io"
	"testing"

	"mars/internal/sys/systemd"
)

// @eval in a template evaluates the macro language with the variables of the template, which it can change and extend.
func TestEvalTemplate(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	j := r.session("", "hosta", io.Discard, io.Discard).job("r0", nil)
	odd := "/a b%{res}#\\x{/*c*/}\n-$"
	for _, c := range []struct{ text, want, set string }{
		{"plain", "plain", ""},
		{"%get-primary{}", "hosta", ""},
		{"%{res}-%{odd}", "r0-" + odd, ""},
		{"%if{%is-primary{}}{yes}{no}", "yes", ""},
		{"%let{new}{%{host}/x}", "", "hosta/x"},
		{"%let{new}{1}%append{new}{2}%{new}", "12", "12"},
	} {
		vars := systemd.Vars{"res": "r0", "host": "hosta", "odd": odd}
		got, err := j.evalTemplate(c.text, vars, nil)
		if err != nil || got != c.want || vars["new"] != c.set || vars["odd"] != odd {
			t.Errorf("%s: %q, %v, new is %q, odd is %q; want %q and %q", c.text, got, err, vars["new"], vars["odd"], c.want, c.set)
		}
	}
	var read string
	_, err := j.evalTemplate("x%get-primary{}%readlink{%{resdir}/primary}", nil, func(v string) { read += v + "," })
	if err != nil || read != "hosta,hosta," {
		t.Errorf("the observed values are %q, %v", read, err)
	}
	for _, text := range []string{"%nonsense{}", "%{", "%if{"} {
		if got, err := j.evalTemplate(text, systemd.Vars{"res": "r0"}, nil); err == nil && got != text {
			t.Errorf("%s became %q, want an error or no change", text, got)
		}
	}
}
