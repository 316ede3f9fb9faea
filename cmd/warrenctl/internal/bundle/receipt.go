package bundle

import (
	"path/filepath"

	"warren.io/warren/cmd/warrenctl/internal/system"
	"warren.io/warren/runtime/bundle"
)

// saveReceipt takes turns with the commands that apply the bundle at other sites, so that it sees their receipts.
func saveReceipt(path string, text []byte) (string, error) {
	if lock, err := system.Lock(filepath.Dir(path)); err == nil { // not all file systems have locks
		defer lock.Close()
	}
	return bundle.SaveReceipt(path, text)
}
