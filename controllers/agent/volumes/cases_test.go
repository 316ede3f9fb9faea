package volumes

import (
	"context"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// disk answers with what the case says and notes what it is asked for.
type disk struct {
	c      *controltest.Case
	States map[string]host.VolumeState `json:"states"`
	Kept   []v1.KeptData               `json:"kept"`
}

// ReconcileVolumes implements host.Volumes.
func (d *disk) ReconcileVolumes(_ context.Context, all []host.Volume) []host.VolumeState {
	out := make([]host.VolumeState, len(all))
	asked := map[string]host.ReclaimPolicy{}
	for i, v := range all {
		out[i] = d.States[v.ID()]
		asked[v.ID()] = v.Ends + host.ReclaimPolicy(v.Move)
	}
	d.c.Host = asked
	return out
}

// KeptData implements host.Volumes.
func (d *disk) KeptData() ([]v1.KeptData, error) { return d.Kept, nil }

func TestCases(t *testing.T) {
	controltest.Run(t, func(t *testing.T, c *controltest.Case) control.Controller {
		d := &disk{c: c}
		c.Decode(t, "host", d)
		return Controller{Node: "n1", Host: d}
	})
}

// What is told stays while the truth moves a little, to and fro.
func TestSteady(t *testing.T) {
	told, writes := meta.Bytes(0), 0
	for i := range int64(1000) {
		if now := rounded(told, 10<<30+i%100<<20*5, 1<<20); now != told {
			told, writes = now, writes+1
		}
	}
	if writes != 1 || told != 10<<30 {
		t.Errorf("%d writes, at last %d", writes, told)
	}
	for _, x := range []struct {
		told, now, want int64
	}{{0, 4096, 4096}, {4096, 0, 4096}, {1 << 30, 2<<30 + 1, 2 << 30}, {1 << 30, 0, 0}} {
		if got := rounded(meta.Bytes(x.told), x.now, 1<<20); got != meta.Bytes(x.want) {
			t.Errorf("after %d, %d is told as %d, want %d", x.told, x.now, got, x.want)
		}
	}
}
