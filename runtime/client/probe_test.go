package client

import (
	"testing"

	"warren.io/warren/apis/meta"
)

func TestProbeIsForTheLastRelease(t *testing.T) {
	if meta.LastRelease != "0.2.6" {
		t.Errorf("0.2.6 has %s, too; ask for the release in the trailer of an answer instead", probeMethod)
	}
}
