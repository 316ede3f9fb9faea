package runtimespec

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"sync"

	profiles "github.com/containerd/containerd/v2/contrib/apparmor"
	"github.com/containerd/containerd/v2/pkg/apparmor"
	"github.com/go-logr/logr"
)

// appArmorDir is where the kernel lists the profiles that it has, and takes the names of those to remove.
const appArmorDir = "/sys/kernel/security/apparmor/"

// AppArmor is the profile of a node's tasks: containerd's default, under a name of its own.
type AppArmor struct {
	Name string
	Log  logr.Logger
	once sync.Once // for the log

	mu      sync.Mutex
	current bool // this process has loaded it, so it is not that of another release
}

// Load returns the name of the profile, or "" if the machine has no AppArmor. The first call replaces the profile,
// also for the tasks that run. Later ones load it again if somebody has unloaded it.
func (a *AppArmor) Load() string {
	if !apparmor.HostSupports() {
		return ""
	}
	loaded, err := a.load(appArmorDir+"profiles", func(profile string) error {
		return runParser("/sbin/apparmor_parser", "--replace", profile)
	})
	if !loaded {
		a.once.Do(func() { a.Log.Error(err, "cannot load the AppArmor profile; tasks run without one") })
		return ""
	}
	if err != nil {
		a.once.Do(func() { a.Log.Error(err, "cannot update the AppArmor profile; tasks run with the earlier one") })
	}
	return a.Name
}

// load reports whether the kernel has a profile of this name afterwards. list is the file in which it lists them.
func (a *AppArmor) load(list string, replace func(profile string) error) (loaded bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	names, err := os.ReadFile(list)
	if err != nil {
		return false, err
	}
	loaded = strings.Contains("\n"+string(names), "\n"+a.Name+" ")
	if loaded && a.current {
		return true, nil
	}
	profile, err := profiles.DumpDefaultProfile(a.Name)
	if err == nil {
		err = replace(profile)
	}
	a.current = err == nil
	return loaded || a.current, err
}

func runParser(parser, action, profile string) error {
	cmd := exec.Command(parser, action, "--skip-cache")
	cmd.Stdin = strings.NewReader(profile)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("apparmor_parser: %w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Unload removes the profile from the kernel. No task may run.
func (a *AppArmor) Unload() error {
	if !apparmor.HostSupports() {
		return nil
	}
	err := os.WriteFile(appArmorDir+".remove", []byte(a.Name), 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // it was never loaded
		return fmt.Errorf("remove AppArmor profile: %w", err)
	}
	return nil
}
