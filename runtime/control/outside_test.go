package control

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestContractOutside(t *testing.T) {
	reads := []Input{{Kind: "Service"}, {Kind: "Task"}, {Kind: "Node"}, {Kind: "Event"}}
	for path, ok := range map[string]bool{
		"Service": true, "Service.spec.replicas": true, "Node.metadata.{labels,annotations}": true, "Task": true,
		"Service.status.ready": false, "Service.metadata.owner": false, "Task.spec.node": false, "Event": false,
	} {
		err := CheckContracts(v1.Kinds, []Contract{{Name: "mine", Runs: Outside, Reads: reads, Writes: []string{path}}})
		if (err == nil) != ok {
			t.Errorf("%s: %v", path, err)
		}
	}
	if CheckContracts(v1.Kinds, []Contract{{Name: "mine", Runs: Outside, Reads: reads, Finalizer: []string{"Service"}}}) == nil {
		t.Error("a finalizer is accepted")
	}
}
