package daemon

import (
	"os"
	"testing"

	"warren.io/warren/runtime/internal/osfile"
)

// A single node searches whenever its Node changes, and its tasks may have any number of connections.
func TestSearchForOrphansListsNoDescriptors(t *testing.T) {
	const descriptors = 900
	dir := t.TempDir()
	search := func() float64 { return testing.AllocsPerRun(1, func() { findOrphans(dir, "") }) }
	var growth float64
	for range 10 { // other processes come and go
		before := search()
		var files []*os.File
		for range descriptors {
			f, err := os.Open(os.DevNull)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
		growth = search() - before
		osfile.CloseAll(files)
		if growth < descriptors/2 {
			return
		}
	}
	t.Errorf("%d descriptors cost %.0f allocations, want none", descriptors, growth)
}
