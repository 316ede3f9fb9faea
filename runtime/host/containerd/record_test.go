package containerd

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestRecordSurvivesLabels(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	for _, r := range []*record{
		{cluster: "c", uid: 3, attempt: 2, failures: 1, service: "web", digest: "sha256:x", platforms: []string{"linux/amd64", "linux/arm64"},
			address: netip.MustParseAddr("10.0.1.5"), signal: "SIGINT", grace: time.Minute},
		{cluster: "c", uid: 1, attempt: 1, signal: "SIGTERM", grace: 0, outcome: outcome{result: host.Exited, reason: host.ReasonOOMKilled, message: "m",
			exitCode: 137, started: now, exited: now.Add(time.Second), oomKilled: true}},
		{cluster: "c", uid: 1, attempt: 1, signal: "SIGTERM", probes: probes{preStop: []string{"sh", "-c", strings.Repeat("é\"&", 750)}, // as long as a command may be
			liveness: &v1.Readiness{Exec: &v1.ExecCheck{Command: []string{strings.Repeat("\x01", 2990)}}}}, devices: strings.Split(strings.Repeat("/dev/serial/by-id/x", 500), "x"),
			heldDevices: []string{"20000 261", "example.org/gpu=1"}},
	} {
		labels := r.labels(map[string]string{"user": "label", "warren.io/uid": "99"})
		for name, text := range labels {
			if len(name)+len(text) > 4096 || !utf8.ValidString(text) {
				t.Errorf("containerd does not take a label of %d bytes: %s", len(text), name)
			}
		}
		got, err := readRecord(labels)
		if err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("got %+v %v\nwant %+v", got, err, r)
		}
	}
	if l := (&record{}).labels(map[string]string{"user": "label", "big": strings.Repeat("x", 5000)}); l["user"] != "label" || l["big"] != "" {
		t.Errorf("%v", l)
	}
	for _, l := range []map[string]string{{}, {labelUID: "x"}, {labelUID: "1", labelGrace: "soon"}} {
		if _, err := readRecord(l); err == nil {
			t.Errorf("%v was accepted", l)
		}
	}
}
