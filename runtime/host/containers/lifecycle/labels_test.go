package lifecycle

import (
	"maps"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// These are the labels of release 0.2.4, which has to adopt our containers as we adopt its own.
func TestReleasedLabels(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	probe := &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
	record := Record{
		Cluster: "c", Boot: "b", UID: 3, Attempt: 2, Earlier: true, Service: "web", Digest: "sha256:x",
		Platforms: []string{"linux/amd64", "linux/arm64"}, DiskLimit: 1 << 40, KeepFiles: true,
		Readiness: probe, Startup: probe, Liveness: probe, PreStop: []string{"sync"}, StopSignal: "SIGINT", Grace: time.Minute,
		DependsOn: []string{"db", "cache"}, Address: netip.MustParseAddr("10.0.1.5"), HostNetwork: true,
		Within: "a", NetworkOf: "n", PIDOf: "p", OwnerAttempt: 4,
		Devices: []string{"/dev/a"}, HeldDevices: []string{"20000 261"}, Replugged: []string{"/dev/b"}, SeenDevices: "{}",
		Outcome: Outcome{Result: host.Exited, Reason: "Exited", Message: "m", Started: at, Exited: at.Add(time.Second)},
	}
	const check = `{"tcp":{"port":80}}`
	want := map[string]string{"user": "label"}
	for name, value := range map[string]string{
		"cluster": "c", "boot": "b", "uid": "3", "attempt": "2", "failures": "0", "earlier": "true", "service": "web",
		"digest": "sha256:x", "platforms": "linux/amd64,linux/arm64", "disk-limit": "1099511627776", "keep-files": "true",
		"readiness": check, "startup": check, "liveness": check, "pre-stop": `["sync"]`, "stop-signal": "SIGINT",
		"grace": "1m0s", "depends-on": "db,cache", "address": "10.0.1.5", "host-network": "true",
		"within": "a", "network-of": "n", "pid-of": "p", "owner-attempt": "4",
		"devices": "/dev/a", "devices-held": "20000 261", "replugged": "/dev/b", "devices-seen": "{}",
		"result": "Exited", "reason": "Exited", "message": "m", "exit-code": "0", "oom-killed": "false",
		"started": "2026-01-02T03:04:05.000000006Z", "exited": "2026-01-02T03:04:06.000000006Z",
	} {
		want["warren.io/"+name] = value
	}
	user := map[string]string{"user": "label", "warren.io/eviction": "{}", "big": strings.Repeat("x", 5000)}
	if got := record.Labels(user); !maps.Equal(got, want) {
		t.Errorf("labels = %v\nwant %v", got, want)
	}
	if got, err := ReadRecord(want); err != nil || !reflect.DeepEqual(got, record) {
		t.Errorf("record = %+v, %v\nwant %+v", got, err, record)
	}
}

func TestLongLabels(t *testing.T) {
	record := Record{StopSignal: "SIGTERM", PreStop: []string{"sh", "-c", strings.Repeat("é\"&", 750)},
		Liveness: &v1.Readiness{Exec: &v1.ExecCheck{Command: []string{strings.Repeat("\x01", 2990)}}},
		Devices:  strings.Split(strings.Repeat("/dev/serial/by-id/x", 500), "x")}
	labels := record.Labels(nil)
	for name, text := range labels {
		if len(name)+len(text) > 4096 || !utf8.ValidString(text) {
			t.Errorf("containerd does not take a label of %d bytes: %s", len(text), name)
		}
	}
	if got, err := ReadRecord(labels); err != nil || !reflect.DeepEqual(got, record) {
		t.Errorf("record = %+v, %v\nwant %+v", got, err, record)
	}
}

func TestDamagedLabels(t *testing.T) {
	for _, labels := range []map[string]string{{}, {"warren.io/uid": "x"}, {"warren.io/uid": "1", "warren.io/grace": "soon"}} {
		if got, err := ReadRecord(labels); err == nil || got.Grace != DefaultGrace {
			t.Errorf("%v: grace = %s, error = %v; want the default and an error", labels, got.Grace, err)
		}
	}
}
