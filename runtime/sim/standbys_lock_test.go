package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// A writer has to be replaced to get a lease, which waits for its update lock as an update does.
func TestFailoverTurnedOnWaitsForTheLock(t *testing.T) {
	s := newShopWithStandby(t, 0, v1.FailoverManual, "data")
	db := meta.CloneOf(s.w.check.services["db"])
	withLock(db)
	db.Spec.Readiness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
	s.put(db)
	s.run(time.Minute)
	sale := beginSales(t, s.w)[0]
	s.setFailover("data", v1.FailoverAutomatic)
	s.run(2 * time.Minute)
	sale.wantRunning(true)
	sale.end()
	s.awaitProtection()
	sale.wantRunning(false)
}
