package images

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

func TestOutcomesOfPulls(t *testing.T) {
	for want, err := range map[string]error{
		"pulled": nil, "given_up": fmt.Errorf("pull: %w", context.Canceled), "failed": errors.New("no such image"),
	} {
		if got := pullMeasurement(err, time.Now()); got.Outcome != want || got.Kind != host.ImagePull {
			t.Errorf("%v: %+v", err, got)
		}
	}
}
