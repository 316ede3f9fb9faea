package dns

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"syscall"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/internal/idle"
)

// ProcessName is the name of the process with the server.
const ProcessName = "dns"

// Serve implements `warren dns RUNDIR ADDRESS`. It inherits its sockets from the warren that starts it, and otherwise opens them.
func Serve(self *daemon.Process, args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("want a run directory and an address, not %q", args)
	}
	at, err := netip.ParseAddr(args[1])
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	log := logr.FromSlogHandler(slog.NewTextHandler(self, nil))
	files := self.Files()
	if len(files) == 0 {
		sockets, err := listen(ctx, at, log)
		if err != nil {
			return err
		}
		for _, fd := range sockets {
			files = append(files, os.NewFile(uintptr(fd), "socket"))
		}
	}
	newServer := NewServer
	if len(files) == steeredFiles {
		newServer = newSteeredServer
		defer files[linkFile].Close() // the garbage collector must not end the steering
	}
	s, err := newServer(files)
	if err != nil {
		return err
	}
	s.RunDir, s.Log = args[0], log
	if err := self.Ready(); err != nil {
		return err
	}
	go idle.Trim() // most of the heap is what package initializers have left
	return s.Serve(ctx)
}
