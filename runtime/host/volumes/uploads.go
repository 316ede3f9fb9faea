package volumes

import (
	"fmt"
	"path/filepath"

	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/host"
)

// WithUpload calls use with the data of a volume that follows its seed. The error is host.ErrNotFound if there is no
// data, or if the next task fills it anew.
func (k *Store) WithUpload(id string, use func(upload.Volume) error) error {
	switch s, err := k.env.dataState(id); {
	case err != nil:
		return err
	case s.Root == nil:
		return fmt.Errorf("data %s: %w", id, host.ErrNotFound)
	}
	merging := k.merging.get(id)
	merging.Lock()
	defer merging.Unlock()
	top := k.env.find(id)
	return use(upload.Volume{Dir: filepath.Join(top, contentDir), StateFile: filepath.Join(top, uploadFile), Turn: readMark(top).Turn})
}
