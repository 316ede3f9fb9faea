//go:build e2e

package vm

import "testing"

// TestSmall runs a machine with a kernel, busybox and warren, and nothing else.
func TestSmall(t *testing.T) {
	m := boot(t, Config{Name: "small", Arch: "arm64"})
	m.Sh("cd / && tar -xf /dev/vdb && ln -s warren bin/warrenctl")
	m.Sh("warren run --manifests /manifests/kiosk >/root/warren.log 2>&1 &")
	m.AwaitSh("warrenctl image import /hello.tar")
	m.AwaitSh(`wget -qO- http://127.0.0.1:8080/ | grep "Hello from"`)
	if kind := m.Sh("uname -m"); kind != "aarch64" {
		t.Errorf("the machine is of the kind %s", kind)
	}
}
