package upgrades

import (
	"testing"
	"time"

	"warren.io/warren/runtime/addons/upgrades/upgradetest"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host/fake"
)

func TestOrders(t *testing.T) {
	controltest.Run(t, func(*testing.T, *controltest.Case) control.Controller {
		m := fake.New(func() time.Time { return controltest.Start })
		m.Info.Version = "1.0.0"
		return Orders{Node: "n1", Machine: m, Host: upgradetest.NewUpgrader(m)}
	})
}
