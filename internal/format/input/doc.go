// Package input parses what users type and what their editors save: text files, sizes, durations. It accepts every form
// of a value with only one possible meaning. For an ambiguous value the error shows the form to use instead.
package input
