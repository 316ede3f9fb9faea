// Package buildapp has a Compose project to build, and the environment of builders that keep to themselves.
package buildapp

import (
	"fmt"
	"os"
	"path/filepath"
)

// Env returns variables with which podman and buildah use a store in dir, and docker finds no daemon. root is the top
// of the source tree.
func Env(root, dir string) ([]string, error) {
	usr, err := filepath.Abs(filepath.Join(root, ".build/podman/usr"))
	if err != nil {
		return nil, err
	}
	files := map[string]string{
		"storage.conf": fmt.Sprintf("[storage]\ndriver = \"vfs\"\ngraphroot = \"%[1]s/store\"\nrunroot = \"%[1]s/run\"\n", dir),
		"containers.conf": fmt.Sprintf("[engine]\nconmon_path = [\"%[1]s/bin/conmon\"]\nruntime = \"runc\"\ncgroup_manager = \"cgroupfs\"\n"+
			"events_logger = \"none\"\nlock_type = \"file\"\ntmp_dir = \"%[2]s/tmp\"\n[engine.runtimes]\nrunc = [\"%[1]s/sbin/runc\"]\n"+
			"[network]\nnetwork_config_dir = \"%[2]s/networks\"\n", usr, dir),
		"registries.conf": "",
		"config.json":     fmt.Sprintf(`{"cliPluginsExtraDirs": [%q]}`, filepath.Join(usr, "../../docker/usr/libexec/docker/cli-plugins")),
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	return []string{"CONTAINERS_STORAGE_CONF=" + dir + "/storage.conf", "CONTAINERS_CONF=" + dir + "/containers.conf",
		"CONTAINERS_REGISTRIES_CONF=" + dir + "/registries.conf", "BUILDAH_ISOLATION=chroot", "TMPDIR=" + dir,
		"DOCKER_HOST=unix://" + dir + "/none.sock", "DOCKER_CONFIG=" + dir, "PATH=" + os.Getenv("PATH") + ":" + usr + "/bin"}, nil
}
