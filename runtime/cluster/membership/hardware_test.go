package membership

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestReadHardware(t *testing.T) {
	sys := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(sys, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	write("firmware/devicetree/base/serial-number", "10000000abcd\x00")
	write("class/dmi/id/product_uuid", "03000200-0400-0500-0006-000700080009\n")
	write("devices/pci0/usb1/1-1/uevent", "")
	for name, link := range map[string]struct{ device, assigned, mac string }{
		"built-in":   {"pci0", "0", "00:00:5e:00:53:01"},
		"dongle":     {"pci0/usb1/1-1", "0", "00:00:5e:00:53:02"},
		"virtual":    {"none", "0", "00:00:5e:00:53:03"},
		"changed":    {"pci0", "3", "00:00:5e:00:53:04"},
		"bootloader": {"pci0", "0", "02:00:5e:00:53:05"},
	} {
		dir := "class/net/" + name
		write(dir+"/addr_assign_type", link.assigned+"\n")
		write(dir+"/address", link.mac+"\n")
		if err := os.Symlink(filepath.Join(sys, "devices", link.device), filepath.Join(sys, dir, "device")); err != nil {
			t.Fatal(err)
		}
	}
	want := Hardware{Serial: "10000000abcd", MACs: []string{"00:00:5e:00:53:01"}}
	if got := readHardware(sys); !reflect.DeepEqual(got, want) {
		t.Errorf("hardware = %+v, want %+v", got, want)
	}
}

func TestMayBeCopy(t *testing.T) {
	machine := func(uuid string, macs ...string) Hardware { return Hardware{UUID: uuid, MACs: macs} }
	for name, c := range map[string]struct {
		boots []Hardware
		warns bool
	}{
		"first start":         {[]Hardware{machine("1", "a")}, false},
		"other board":         {[]Hardware{machine("1", "a"), machine("2", "b"), machine("2", "b")}, true},
		"other serial number": {[]Hardware{{Serial: "1"}, {}, {Serial: "2"}}, true},
		"other interfaces":    {[]Hardware{machine("", "a"), machine("", "b")}, true},
		"moved back":          {[]Hardware{machine("1"), machine("2"), machine("1")}, false},
		"new network card":    {[]Hardware{machine("1", "a"), machine("1", "b")}, false},
		"new firmware":        {[]Hardware{machine("1", "a"), machine("2", "a")}, false},
		"late drivers":        {[]Hardware{machine("", "a", "b"), machine("", "a"), {}, machine("", "b")}, false},
	} {
		manager, worker := Identity{}, Identity{Role: v1.RoleWorker}
		for _, h := range c.boots {
			manager.RecordHardware(h)
			worker.RecordHardware(h)
		}
		last := c.boots[len(c.boots)-1]
		if got := manager.MayBeCopy(last); got != c.warns {
			t.Errorf("%s: warns = %t, want %t", name, got, c.warns)
		}
		worker.Role = ""
		if worker.MayBeCopy(last) {
			t.Errorf("%s: a worker warns after its promotion", name)
		}
	}
}
