// Package count has the one function that package slices lacks for deciding whether enough nodes agree.
package count

// Where returns how many elements of s satisfy f.
func Where[E any](s []E, f func(E) bool) (n int) {
	for _, e := range s {
		if f(e) {
			n++
		}
	}
	return n
}
