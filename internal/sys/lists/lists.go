// Package lists has the two operations on slices that package slices lacks. Both return nil for an empty result.
package lists

// Filter returns the elements for which keep is true, in a new slice.
func Filter[T any](list []T, keep func(T) bool) (kept []T) {
	for _, v := range list {
		if keep(v) {
			kept = append(kept, v)
		}
	}
	return kept
}

// Map returns the result of f for each element.
func Map[T, U any](list []T, f func(T) U) (results []U) {
	for _, v := range list {
		results = append(results, f(v))
	}
	return results
}
