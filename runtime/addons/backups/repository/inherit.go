package repository

import "encoding/json"

// Inherit makes the writer own the backups of other writers on this machine, given by their directories. It meets them
// when a target has got another address, or was copied.
func (w *Writer) Inherit(dirs ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, dir := range dirs {
		var uploads []uint64
		if dir != w.local.dir && json.Unmarshal((&local{dir: dir}).read(ownFile), &uploads) == nil {
			w.local.inherited = append(w.local.inherited, uploads...)
		}
	}
}
