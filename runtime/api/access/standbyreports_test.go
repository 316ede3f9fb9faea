package access

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestReportsOnStandby(t *testing.T) {
	old := meta.New[v1.Volume]("db")
	old.Spec.Standby.Every = 1
	old.Status.Node, old.Status.Standby = "primary", v1.VolumeStandbyStatus{Node: "standby", Former: "other", Turn: 5}
	for author, report := range map[string]func(*v1.VolumeStandbyStatus){
		"primary": func(s *v1.VolumeStandbyStatus) { s.Writer.Turn = 5 },
		"standby": func(s *v1.VolumeStandbyStatus) { s.Copy.Turn = 5 },
	} {
		v := meta.CloneOf(old)
		report(&v.Status.Standby)
		for _, node := range []string{"primary", "standby", "other"} {
			if err := checkMove(node, old, v); (err == nil) != (node == author) {
				t.Errorf("the report of the %s, from the %s: %v", author, node, err)
			}
		}
	}
	stripped := meta.CloneOf(old)
	old.Status.Standby.Copy = v1.StandbyCopy{Turn: 5, Set: 9}
	for node, want := range map[string]int64{"primary": 9, "standby": 0} {
		stripped.Status.Standby.Copy = v1.StandbyCopy{Turn: 5}
		if keepCopySet(node, old, stripped); stripped.Status.Standby.Copy.Set != want {
			t.Errorf("after a write by a %s of 0.2.6, the set is %d, want %d", node, stripped.Status.Standby.Copy.Set, want)
		}
	}
}
