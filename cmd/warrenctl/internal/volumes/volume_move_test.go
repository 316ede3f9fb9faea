package volumes

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestMoveWord(t *testing.T) {
	v := meta.New[v1.Volume]("db")
	v.Status.Node, v.Status.Used = "n1", 10<<30
	for _, c := range []struct {
		want string
		move v1.VolumeMove
	}{
		{"", v1.VolumeMove{Turn: 3}},
		{"to node n2: waiting for that node", v1.VolumeMove{To: "n2", Turn: 1, Phase: v1.MoveCopying}},
		{"to node n2: copying, 1Gi of about 10Gi", v1.VolumeMove{To: "n2", Turn: 1, Phase: v1.MoveCopying, Pass: 1, Copied: 1 << 30}},
		{"to node n2: no space left", v1.VolumeMove{To: "n2", Turn: 1, Phase: v1.MoveCopying, Pass: 1, Message: "no space left"}},
		{"to node n2: stopping tasks to copy the rest", v1.VolumeMove{To: "n2", Turn: 1, Phase: v1.MoveStopping, Pass: 2}},
		{"to node n2: copying the rest", v1.VolumeMove{To: "n2", Turn: 1, Phase: v1.MoveStopping, Pass: 2, Still: 1}},
	} {
		if v.Status.Move = c.move; !strings.HasPrefix(MoveStatus(v), c.want) || c.want == "" && MoveStatus(v) != "" {
			t.Errorf("%+v: %q", c.move, MoveStatus(v))
		}
	}
}
