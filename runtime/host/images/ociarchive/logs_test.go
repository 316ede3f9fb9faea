package ociarchive

import (
	"testing"

	"github.com/containerd/log"
)

// A Compose file that is read meanwhile learns of unset variables by warnings of the same logger.
func TestImageSetLeavesWarningsEnabled(t *testing.T) {
	if _, err := NewImageSet(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	if level := log.GetLevel(); level < log.WarnLevel {
		t.Errorf("the level is %v", level)
	}
}
