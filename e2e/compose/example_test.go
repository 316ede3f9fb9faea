//go:build e2e

package compose

import (
	"os"
	"path/filepath"
	"testing"

	"warren.io/warren/e2e/harness"
)

// TestGatewayExample boots manifests/examples/gateway as its README says, with nobody there to run a command.
func TestGatewayExample(t *testing.T) {
	image, images := build(t, "../../hack/gateway-image", "gateway.tar"), t.TempDir()
	harness.Must(t, os.Symlink(image, filepath.Join(images, "gateway.tar")))
	s := newSite(t, "warren")
	s.project = "gateway"
	harness.Must(t, os.CopyFS(s.dir, os.DirFS("../../manifests/examples/gateway")))
	s.startWarren("--manifests", s.dir, "--images", images, "--device", "ttyusb0=/dev/ptmx")
	defer func() {
		if t.Failed() {
			s.showLogs()
		}
	}()
	const lastWeight = "mosquitto_sub -h $MACHINE -t scale/weight -C 1 -W 5"
	works := func(weight string) {
		s.expectRecord(s.Address.Addr().String(), "plc.site.internal", "192.0.2.10")
		s.weigh(weight)
		s.expect("panel", lastWeight, weight)
		s.expect("panel", "xwd -silent -name '"+weight+"' -out /dev/null && echo shown", "shown")
		s.expect("panel", drawShared, "1")
	}
	works("250 g")
	s.reboot()
	s.expect("panel", lastWeight, "250 g")
	works("500 g")
	s.powerCycle()
	works("750 g")
}
