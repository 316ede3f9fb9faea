package volumes

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
)

// After a move, the agent and the first task both install the copy. Neither may take the data for lost meanwhile.
func TestDataIsNotLostWhileAnotherInstallsIt(t *testing.T) {
	k := Open(quickDir(t), logr.Discard())
	for uid := range int64(300) {
		v := host.Volume{Name: "db", UID: uid + 1, Made: true, Turn: 2}
		top := k.env.copyDir(v.ID())
		if err := errors.Join(os.MkdirAll(filepath.Join(top, contentDir), 0o700), writeMark(top, custody.Mark{Turn: 1})); err != nil {
			t.Fatal(err)
		}
		var looks sync.WaitGroup
		var errs [4]error
		for i := range errs {
			looks.Go(func() { errs[i] = k.custodian.inspect(v).Err })
		}
		looks.Wait()
		if err := errors.Join(errs[:]...); err != nil {
			t.Fatal(err)
		}
	}
}
