package embedded

import (
	"path/filepath"
	"sync"

	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
)

// WorkDirs is the directory in Config.State that has a working directory for each task. They stay empty, since runc's
// shim uses them only for checkpoints.
const WorkDirs = "work"

// moveWorkDirs keeps the working directories off the disk, where making and removing one changes a dozen blocks. The
// plugin for tasks has no setting for that, so it is registered again with another root directory.
var moveWorkDirs = sync.OnceFunc(func() {
	all := registry.Graph(func(*plugin.Registration) bool { return false })
	registry.Reset()
	for _, r := range all {
		if load := r.InitFn; r.Type == plugins.RuntimePluginV2 {
			r.InitFn = func(ic *plugin.InitContext) (any, error) {
				state := filepath.Dir(ic.Properties[plugins.PropertyStateDir])
				ic.Properties[plugins.PropertyRootDir] = filepath.Join(state, WorkDirs)
				return load(ic)
			}
		}
		registry.Register(&r)
	}
})
