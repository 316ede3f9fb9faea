package vip

import (
	"strconv"
	"testing"
)

func TestCrowdedNetworkTakesFewTries(t *testing.T) {
	const services, size = 30_000, 1<<16 - 2
	taken, tries := map[int64]bool{}, 0
	for i := range services {
		for offset := range candidates("s"+strconv.Itoa(i), size) {
			if tries++; !taken[offset] {
				taken[offset] = true
				break
			}
		}
	}
	if each := tries / services; len(taken) != services || each > 20 {
		t.Errorf("%d addresses with %d tries each, want %d with at most 20", len(taken), each, services)
	}
}
