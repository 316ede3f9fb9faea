package manifest

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestLANAddressIsGivenUpBeforeItFloats(t *testing.T) {
	service, address := meta.New[v1.Service]("web"), meta.New[v1.FloatingAddress]("web")
	service.Spec.LAN, address.Spec.Address = []v1.LANInterface{{Address: "192.0.2.5/24"}}, "192.0.2.5"
	steps, _ := orderByClaims([]Step{{Key: address.Key(), To: address}, {Key: service.Key(), From: service}})
	if steps[0].Key != service.Key() {
		t.Errorf("the plan begins with %s", steps[0].Key)
	}
}
