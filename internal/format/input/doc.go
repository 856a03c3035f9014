// Package input parses what users type and what their editors save: text files, durations, sizes, counts, lists. It
// accepts every form of a value with only one possible meaning. For an ambiguous value the error shows both readings.
// timeline.ParsePointInTime reads points in time.
package input
