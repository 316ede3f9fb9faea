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
		if got := mode(&types.DeployConfig{UpdateConfig: config}); got != want {
			t.Errorf("%+v: got %s, want %s", config, got, want)
		}
	}
}
