package compose_test

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

func loadTill(t *testing.T, keys, volume string) (*compose.Project, error) {
	t.Helper()
	text := fmt.Appendf(nil, "name: shop\nservices: {till: {image: a, volumes: ['data:/data'], %s}}\nvolumes: {data: {%s}}", keys, volume)
	return compose.Load(t.Context(), []manifest.Text{{Name: "stdin", Data: text}}, compose.Options{})
}

func TestLimitsTakeEffect(t *testing.T) {
	for keys, want := range map[string]struct {
		cpu  meta.CPU
		disk meta.Bytes
	}{
		"cpu_quota: 50000":                    {cpu: 500},
		"cpu_quota: 40000, cpu_period: 20000": {cpu: 2000},
		"cpu_quota: -1, cpus: 1":              {cpu: 1000},
		"storage_opt: {size: 2G}":             {disk: 2 << 30},
	} {
		p, err := loadTill(t, keys, "")
		if err != nil {
			t.Fatalf("%s: %v", keys, err)
		}
		if got := named[v1.Service](p, "shop-till").Spec.Resources.Limits; got.CPU != want.cpu || got.Disk != want.disk {
			t.Errorf("%s gives %+v, want %+v", keys, got, want)
		}
	}
}

func TestKeysThatCannotBeLeftOut(t *testing.T) {
	for _, c := range []struct{ keys, volume, refusal string }{
		{"cpu_quota: 50000, cpus: 1", "", "conflicts with cpus"},
		{"storage_opt: {inodes: '9'}", "", "storage_opt.inodes"},
		{"devices: ['/dev/sda:/dev/sda:r']", "", "write rw"},
		{"devices: ['/dev/sda:/dev/sda:r'], privileged: true", "", ""},
		{"devices: ['/dev/sda:/dev/sda:rw']", "", ""},
		{"security_opt: ['seccomp=strict.json']", "", "cannot be enforced"},
		{"security_opt: ['apparmor:till']", "", "cannot be enforced"},
		{"security_opt: ['apparmor:unconfined', 'apparmor=docker-default', 'label:disable', 'label=type:spc_t']", "", ""},
		{"logging: {driver: loki}", "", "LogTarget"},
		{"logging: {driver: syslog, options: {syslog-address: 'tcp://192.0.2.1:514'}}", "", "LogTarget"},
		{"logging: {driver: syslog}", "", ""},
		{"", "driver_opts: {type: nfs, o: addr=192.0.2.1, device: ''}", "add the device"},
	} {
		_, err := loadTill(t, c.keys, c.volume)
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s%s: got %v, want the refusal %q", c.keys, c.volume, err, c.refusal)
		}
	}
}
