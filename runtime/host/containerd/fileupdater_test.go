package containerd

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestWarningAboutFilesIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		w := &worker{want: &host.Task{
			Template: v1.TaskTemplate{Mounts: []v1.Mount{{Config: "menu", OnChange: v1.ChangeSilent}}},
			Sources:  []host.Source{{Source: v1.Source{Kind: v1.ConfigKind.Name, Name: "menu"}}},
		}}
		var warnings []bool
		onEvent := func(e host.Event) {
			w.want = &host.Task{} // the next attempt has nothing to replace
			warnings = append(warnings, e.Warning)
			if !e.Warning {
				cancel()
			}
		}
		f := fileUpdater{h: &Host{env: &env{cfg: Config{OnEvent: onEvent}}, table: newTable()}}
		f.run(ctx, w) // the first attempt fails, because the task has no process
		if want := []bool{true, false}; !slices.Equal(warnings, want) {
			t.Errorf("events are warnings: %v, want %v", warnings, want)
		}
	})
}
