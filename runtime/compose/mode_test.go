package compose

import (
	"testing"

	"github.com/compose-spec/compose-go/v2/types"

	v1 "warren.io/warren/apis/v1"
)

// The remedy that apply names for overlapping tasks must not let a service leave its data.
func TestStopFirstAloneMakesNoSwarmService(t *testing.T) {
	for config, want := range map[*types.UpdateConfig]string{
		{Order: "stop-first"}:           v1.ComposeStandalone,
		{Order: "stop-first", Delay: 1}: v1.ComposeSwarm,
		{Order: "start-first"}:          v1.ComposeSwarm,
	} {
		if got := mode(&types.ServiceConfig{Deploy: &types.DeployConfig{UpdateConfig: config}}); got != want {
			t.Errorf("%+v: got %s, want %s", config, got, want)
		}
	}
}

func TestOnlySwarmServicesRestartByDefault(t *testing.T) {
	for name, c := range map[string]struct {
		types.ServiceConfig
		want bool
	}{
		"stop-first": {types.ServiceConfig{Deploy: &types.DeployConfig{UpdateConfig: &types.UpdateConfig{Order: "stop-first"}}}, true},
		"scale":      {types.ServiceConfig{Scale: new(2), Deploy: &types.DeployConfig{Replicas: new(2)}}, true},
		"replicas":   {types.ServiceConfig{Deploy: &types.DeployConfig{Replicas: new(2)}}, false},
		"placement":  {types.ServiceConfig{Deploy: &types.DeployConfig{Placement: types.Placement{MaxReplicas: 1}}}, false},
	} {
		if got := runsOnce(&c.ServiceConfig); got != c.want {
			t.Errorf("%s: runs once is %t", name, got)
		}
	}
}
