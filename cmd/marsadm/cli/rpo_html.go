package cli

import (
	_ "embed"
	"html/template"
	"strings"
	"time"

	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/format/wording"
)

//go:embed report.html
var pageSource string

// chartSteps is the number of columns of a curve.
const chartSteps = 240

// HTML returns the report as one page that needs no other file and no script.
func (r *RPOReport) HTML() (string, error) {
	page, err := template.New("").Funcs(template.FuncMap{
		"printable": status.Printable,
		"target":    rpoTargetText,
		"terms":     func() []rpoLine { return rpoTerms },
		"time":      func(t time.Time) string { return t.Format(rpoTimeFormat) },
		"span":      func(d time.Duration) string { return wording.SpanRoundedUp(d.Seconds()) },
		"chart": func(r RPOResource) trend.RPOChart {
			return trend.NewRPOChart(r.period.Steps(chartSteps), time.Duration(r.Target*float64(time.Second)))
		},
	}).Parse(pageSource)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	err = page.Execute(&b, r)
	return b.String(), err
}
