//go:build e2e

package vm

import "testing"

// TestSmall runs a machine with a kernel, busybox and warren, and nothing else.
func TestSmall(t *testing.T) {
	parallel(t)
	m := boot(t, Config{Name: "small", Arch: "arm64"})
	m.sh("cd / && tar -xf /dev/vdb && ln -s warren bin/warrenctl")
	m.sh("warren run --manifests /manifests/kiosk >/root/warren.log 2>&1 &")
	m.await("warrenctl image import /hello.tar")
	m.await(`wget -qO- http://127.0.0.1:8080/ | grep "Hello from"`)
	if kind := m.sh("uname -m"); kind != "aarch64" {
		t.Errorf("the machine is of the kind %s", kind)
	}
}
