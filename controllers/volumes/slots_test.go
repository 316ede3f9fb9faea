package volumes

import (
	"testing"

	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
)

func TestSlots(t *testing.T) {
	controltest.RunDir(t, "testdata/slots", func(*testing.T, *controltest.Case) control.Controller { return Slots{} })
}
