package containers

import (
	"errors"
	"fmt"
	"testing"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images"
)

// A pull that breaks on a slow link and has brought something is no failure, for which the task would be sent to another node.
func TestReasonOfPulls(t *testing.T) {
	broke := errors.New("connection reset")
	if got := pullReason(fmt.Errorf("pull web:1: %w", images.PartialPullError{Err: broke})); got != "" {
		t.Errorf("one that goes on: %q", got)
	}
	if got := pullReason(broke); got != host.ReasonImagePull {
		t.Errorf("one that brings nothing: %q", got)
	}
}
