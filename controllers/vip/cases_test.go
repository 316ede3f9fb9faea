package vip

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
)

// heard is the part of a case that says what the nodes have carried out, and for how long that was asked.
type heard struct {
	Nodes  map[string]int64 `json:"nodes"`
	Waited meta.Duration    `json:"waited"`
}

// Pending implements Applied.
func (h heard) Pending(_ *v1.Task, turn int64, nodes []string, _ time.Time) (bool, time.Duration) {
	for _, n := range nodes {
		if h.Nodes[n] < turn {
			return true, time.Duration(h.Waited)
		}
	}
	return false, time.Duration(h.Waited)
}

// Announced implements NodeProgress.
func (h heard) Announced(t *v1.Task, turn int64, nodes []string, now time.Time) bool {
	lack, _ := h.Pending(t, turn, nodes, now)
	return !lack
}

func TestCases(t *testing.T) {
	controltest.Run(t, func(t *testing.T, c *controltest.Case) control.Controller {
		var h heard
		c.Decode(t, "heard", &h)
		return Controller{Applied: h}
	})
}
