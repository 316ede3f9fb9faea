//go:build e2e

package vm

import (
	"flag"
	"strconv"
	"testing"
)

// slots limits how many tests run side by side.
var slots chan struct{}

// makeSlots takes over the limit of -parallel. Package testing starts tests in any order, and a long one that starts
// last prolongs the run by half an hour.
func makeSlots() error {
	flag.Parse()
	limit := flag.Lookup("test.parallel").Value
	n, err := strconv.Atoi(limit.String())
	if err != nil {
		return err
	}
	slots = make(chan struct{}, max(n, 1))
	return limit.Set("1000")
}

// parallel is t.Parallel for this package. The reported time of the test includes its wait for a slot.
func parallel(t *testing.T) {
	t.Helper()
	t.Parallel()
	slots <- struct{}{}
	t.Cleanup(func() { <-slots })
}

// parallelFirst is parallel for the longest tests, which take their slots before the others can.
func parallelFirst(t *testing.T) {
	t.Helper()
	select {
	case slots <- struct{}{}:
		t.Cleanup(func() { <-slots })
		t.Parallel()
	default:
		parallel(t)
	}
}
