package node

import (
	"context"
	"fmt"
	"os"
	"strings"

	"warren.io/warren/runtime/host/systemd"
	"warren.io/warren/runtime/internal/logs/nodelog"
	"warren.io/warren/runtime/membership"
)

// keepLog copies the log of this process to the run directory, which must exist.
func keepLog(cfg Config) *nodelog.Log {
	l := nodelog.Open(cfg.RunDir, bootID(cfg.RunDir))
	l.Journal = &nodelog.Journal{Program: "journalctl", BootID: kernelBootID(), Unit: ownUnit}
	if err := l.KeepCrashes(); err != nil {
		cfg.Log.Error(err, "warrenctl node logs will not show a crash of this process")
	}
	if cfg.LogBuffer != nil {
		cfg.LogBuffer.CopyTo(LogWriter(l))
	}
	return l
}

// keepExitError keeps the error with which this process ends, which is printed and not logged.
func (n *node) keepExitError(err error) {
	if err != nil {
		_, _ = fmt.Fprintf(LogWriter(n.api.ownLog), "warren: %v\n", err)
	}
}

func ownUnit(ctx context.Context) (string, error) {
	service, err := systemd.OwnService(ctx)
	if service == nil {
		return "", err
	}
	return service.Name, nil
}

// bootID tells one boot from another, also for a machine that shares its kernel and only loses its run directory.
func bootID(runDir string) string {
	machine, err := membership.MachineID(runDir)
	if err != nil {
		machine = "unknown"
	}
	return kernelBootID() + "-" + machine
}

func kernelBootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}
