package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	godbus "github.com/godbus/dbus/v5"
)

// checkInhibitors is SD_LOGIND_ROOT_CHECK_INHIBITORS. Without it, logind before version 257 lets root pass all of them.
const checkInhibitors uint64 = 1

var errNoLogind = errors.New("logind does not run")

// inhibitor is an entry of logind's ListInhibitors.
type inhibitor struct {
	What, Who, Why, Mode string
	UID, PID             uint32
}

// Inhibitor says which program has told logind that the machine must not shut down, or returns "". The caller has to
// ask before a reboot: until version 257, logind ignores the inhibitors of the user who reboots, and apt runs as root.
func (s *Service) Inhibitor(ctx context.Context) (string, error) {
	var all []inhibitor
	call, err := s.callLogind(ctx, "ListInhibitors")
	if err == nil {
		err = call.Store(&all)
	}
	if err != nil && !errors.Is(err, errNoLogind) {
		return "", fmt.Errorf("logind: %w", err)
	}
	for _, i := range all {
		blocks := i.Mode == "block" || i.Mode == "block-weak" // logind itself waits for those that only delay
		if blocks && slices.Contains(strings.Split(i.What, ":"), "shutdown") {
			return fmt.Sprintf("%.40q inhibits a shutdown (%.80q, process %d)", i.Who, i.Why, i.PID), nil
		}
	}
	return "", nil
}

// RebootThroughLogind is like Reboot, but gives programs the delay that they have asked for, and fails if another user
// inhibits a shutdown. Without logind there are no inhibitors, and it calls Reboot.
func (s *Service) RebootThroughLogind(ctx context.Context) error {
	_, err := s.callLogind(ctx, "RebootWithFlags", checkInhibitors)
	if isBusError(err, "UnknownMethod") { // before version 248
		_, err = s.callLogind(ctx, "Reboot", false)
	}
	switch {
	case errors.Is(err, errNoLogind):
		return s.Reboot(ctx)
	case err != nil:
		return fmt.Errorf("logind: %w", err)
	}
	return nil
}

// callLogind does not start a logind that an administrator has turned off.
func (s *Service) callLogind(ctx context.Context, method string, args ...any) (*godbus.Call, error) {
	if s.systemBus == "" {
		return nil, errNoLogind
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	bus, err := godbus.Connect(s.systemBus, godbus.WithContext(ctx))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, errNoLogind
	}
	if err != nil {
		return nil, err
	}
	defer bus.Close()
	logind := bus.Object("org.freedesktop.login1", "/org/freedesktop/login1")
	call := logind.CallWithContext(ctx, "org.freedesktop.login1.Manager."+method, godbus.FlagNoAutoStart, args...)
	if isBusError(call.Err, "NameHasNoOwner") || isBusError(call.Err, "ServiceUnknown") {
		return nil, errNoLogind
	}
	return call, call.Err
}

func isBusError(err error, name string) bool {
	e, ok := errors.AsType[godbus.Error](err)
	return ok && e.Name == "org.freedesktop.DBus.Error."+name
}
