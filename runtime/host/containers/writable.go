package containers

import (
	"path/filepath"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/containers/mounts"
	"warren.io/warren/runtime/host/containers/overlays"
)

// ChangedFileDirs returns the places in a data directory that have what tasks wrote to Secrets and Configs.
func ChangedFileDirs(data string) []string {
	return (&overlays.Store{DataDir: filepath.Join(data, mounts.ChangesDir)}).DirsWithData()
}

// HasChangedFiles reports whether a slot has data in the writable mounts of a template. It needs no container.
func (h *Host) HasChangedFiles(service string, slot int, t *v1.TaskTemplate) bool {
	return slices.ContainsFunc(t.Mounts, func(m v1.Mount) bool {
		return m.Writable && h.mounts.Overlays().KeyHasData(overlays.Key(service, slot, m.Target()))
	})
}
