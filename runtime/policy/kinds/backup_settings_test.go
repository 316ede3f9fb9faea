package kinds

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestSettingsOfANodeCallForABackup(t *testing.T) {
	n := meta.New[v1.Node]("n1")
	n.Status.Settings.Values = []v1.NodeSetting{{Name: "allow-host-path", Value: "/srv", Source: "machine"}}
	if !Of(v1.NodeKind.Name).Backup.Essence(n) || len(n.Status.Settings.Values) == 0 {
		t.Error("a change of the settings would leave the backup without them, and a successor, too")
	}
}
