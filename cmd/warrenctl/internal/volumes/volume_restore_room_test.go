package volumes

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
)

func TestAfterDiscard(t *testing.T) {
	volume := func(st v1.VolumeStatus) *v1.Volume {
		v := meta.New[v1.Volume]("db")
		v.Status, v.Status.Made = st, true
		return v
	}
	missing := meta.Conditions{{Type: v1.ConditionReady, Status: meta.False, Reason: "Problem"}}
	copied := v1.VolumeStandbyStatus{Node: "b", Copy: v1.StandbyCopy{Time: ctltest.Noon}}
	const unknown = "warrenctl why volume/db"
	for name, c := range map[string]struct {
		is   *v1.Volume
		want string
	}{
		"waiting":     {volume(v1.VolumeStatus{Node: "a", Conditions: missing}), "its tasks wait; run the same command again"},
		"with a copy": {volume(v1.VolumeStatus{Node: "a", Conditions: missing, Standby: copied}), "warrenctl volume promote db"},
		"promoted":    {volume(v1.VolumeStatus{Node: "b"}), "would now replace the data there"},
		"promoting":   {volume(v1.VolumeStatus{Node: "a", Conditions: missing, Move: v1.VolumeMove{To: "b"}}), unknown},
		"in its step": {volume(v1.VolumeStatus{Node: "a", Conditions: missing, Step: v1.VolumeStep{Turn: 1}}), unknown},
		"restored":    {volume(v1.VolumeStatus{Node: "a"}), unknown},
		"unreadable":  {nil, unknown},
	} {
		if got := afterDiscard(volume(v1.VolumeStatus{Node: "a"}), c.is, ctltest.Noon); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: %q, want it to end in %q", name, got, c.want)
		}
	}
}
