package etcd

import "testing"

// etcds is what etcd has set: variables get their values before init runs.
var etcds = proberInterval

func TestProberIsEtcds(t *testing.T) {
	if etcds == 0 {
		t.Error("etcd has no proberInterval any more: see whether members still ask each other every few seconds")
	}
}
