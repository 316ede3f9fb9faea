package sitebackups

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups/backupseries"
)

func TestLaterSeriesHasHigherTurn(t *testing.T) {
	n := &Node{Name: func() string { return "n1" }}
	for _, content := range []v1.BackupContent{v1.BackupOfState, v1.BackupOfImages} {
		series := &v1.BackupSeries{}
		series.Spec.Content, series.Metadata.UID = content, 1000
		if turn := n.about(backupseries.Round{Series: series}).Turn; turn != 1000 {
			t.Errorf("turn of %s = %d, want the UID of its series", content, turn)
		}
	}
}
