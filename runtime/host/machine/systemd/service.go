package systemd

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"
)

// Service is the unit that runs this node.
type Service struct {
	Name         string
	StartsAtBoot bool

	systemBus string // only OwnService sets it, so a node that is a guest on its machine never calls logind
}

// OwnService returns the service whose main process is this node, or nil. A node that a shell or another program has
// started is in some unit, too, but has no service.
func OwnService(ctx context.Context) (own *Service, err error) {
	if _, absent := os.Stat("/run/systemd/system"); absent != nil {
		return nil, nil
	}
	err = (&Unit{name: "of warren"}).withSystemd(ctx, func(ctx context.Context, bus *dbus.Conn) error {
		name, err := bus.GetUnitNameByPID(ctx, uint32(os.Getpid()))
		if err != nil || !strings.HasSuffix(name, ".service") {
			return err
		}
		properties, err := bus.GetAllPropertiesContext(ctx, name)
		if main, _ := properties["MainPID"].(uint32); err == nil && isThisNode(int(main)) {
			own = &Service{Name: name, StartsAtBoot: startsAtBoot(properties), systemBus: "unix:path=/run/dbus/system_bus_socket"}
		}
		return err
	})
	return own, err
}

// isThisNode reports whether a process is this one, or the program that guards it during an upgrade.
func isThisNode(pid int) bool {
	if pid != os.Getppid() {
		return pid == os.Getpid()
	}
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	_, args, _ := bytes.Cut(line, []byte{0})
	return err == nil && string(args) == strings.Join(os.Args[1:], "\x00")+"\x00"
}

func startsAtBoot(properties map[string]any) bool {
	switch properties["UnitFileState"] {
	case "enabled":
		return true
	case "static", "generated": // these cannot be enabled
		wantedBy, _ := properties["WantedBy"].([]string)
		return len(wantedBy) > 0
	}
	return false
}

// Reboot has systemd stop all units and reboot the machine, despite any inhibitor. It starts no program, so it needs no disk.
func (*Service) Reboot(ctx context.Context) error {
	target := &Unit{name: "reboot.target"}
	return target.withSystemd(ctx, func(ctx context.Context, bus *dbus.Conn) error {
		_, err := bus.StartUnitContext(ctx, target.name, "replace-irreversibly", nil)
		return err
	})
}
