package alerts

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/alerts"
)

func TestAlertsNameTheDeclaredKind(t *testing.T) {
	m := alerts.Message{}
	m.Alerts = []v1.Alert{{Type: v1.AlertFailure, About: meta.CustomKey("Camera", "front")}}
	for format, want := range map[v1.NotificationFormat]string{
		v1.FormatSlack: "FAILED camera/front,",
		"":             `"about":{"kind":"Camera","name":"front"}`,
	} {
		if got := string(encode(format, m)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s in it", got, want)
		}
	}
}
