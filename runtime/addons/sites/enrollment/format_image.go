package enrollment

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/upgrades/guard"
	"warren.io/warren/runtime/internal/osfile"
)

// readsFilesSince is the first release that reads tokenFile and addressFile. An image outlasts all self-upgrades.
const readsFilesSince = "0.2.6"

// versionTimeout is how long the installed program has to name its release.
const versionTimeout = 20 * time.Second

// checkImage fails if the blank box would run a release that reads neither tokenFile nor addressFile.
func (r *Retiree) checkImage(ctx context.Context) error {
	if !osfile.Exists(string(guard.DirIn(r.Box.DataDir))) { // this is the installed program
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.installedVersion == "" { // kept, so that the order is carried out as it was planned
		ctx, cancel := context.WithTimeout(ctx, versionTimeout)
		defer cancel()
		out, err := exec.CommandContext(ctx, r.Installed, "--version").Output()
		if err != nil {
			return fmt.Errorf("it cannot tell the release of its image: %w", err)
		}
		line, _, _ := strings.Cut(string(out), "\n")
		r.installedVersion = strings.TrimPrefix(line, "warren version ")
	}
	if meta.IsOlder(r.installedVersion, readsFilesSince) {
		return fmt.Errorf("it goes back to the release of its image, %s, which is before %s", r.installedVersion, readsFilesSince)
	}
	return nil
}
