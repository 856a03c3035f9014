package rporeport

import (
	_ "embed"
	"html/template"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/internal/storage/rpo"
)

//go:embed report.html
var pageSource string

// chartSteps is the number of columns of a curve.
const chartSteps = 240

// HTML returns the report as one page that needs no other file and no script.
func (r *Report) HTML() (string, error) {
	page, err := template.New("").Funcs(template.FuncMap{
		"printable": status.Printable,
		"target":    TargetText,
		"columns":   func() []string { return Columns },
		"time":      func(t time.Time) string { return t.Format(TimeFormat) },
		"span":      func(d time.Duration) string { return Span(d.Seconds()) },
		"chart": func(r Resource) rpo.Chart {
			return rpo.NewChart(r.period.Steps(chartSteps), time.Duration(r.Target*float64(time.Second)))
		},
	}).Parse(pageSource)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	err = page.Execute(&b, r)
	return b.String(), err
}
