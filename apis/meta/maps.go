package meta

// This file writes to maps that may not have been made yet.

// SetEntry sets a key of a map, which it makes first if it is nil.
func SetEntry[M ~map[K]V, K comparable, V any](m *M, key K, value V) {
	if *m == nil {
		*m = M{}
	}
	(*m)[key] = value
}
