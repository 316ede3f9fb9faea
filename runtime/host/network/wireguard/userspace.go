package wireguard

import (
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"
	"golang.zx2c4.com/wireguard/ipc"
	"golang.zx2c4.com/wireguard/tun"

	"warren.io/warren/runtime/host/machine/daemon"
)

// Serve implements `warren wg MTU DEVICE...`: WireGuard for a kernel without it. The devices exist until it exits, and are configured in the same way
// as those of a kernel.
func Serve(self *daemon.Process, args []string) error {
	if len(args) < 2 {
		return fmt.Errorf("want an MTU and names of devices, not %q", args)
	}
	mtu, err := strconv.Atoi(args[0])
	if err != nil {
		return fmt.Errorf("MTU: %w", err)
	}
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGTERM, syscall.SIGINT)
	logger := &device.Logger{Verbosef: device.DiscardLogf, Errorf: log.New(self, "", log.LstdFlags).Printf}
	for _, name := range args[1:] {
		d, err := userspace(name, mtu, logger)
		if err != nil {
			return fmt.Errorf("device %s: %w", name, err)
		}
		defer d.Close()
		go func() {
			<-d.Wait() // somebody has deleted the link
			end <- syscall.SIGTERM
		}()
	}
	if err := self.Ready(); err != nil {
		return err
	}
	<-end
	return nil
}

func userspace(name string, mtu int, logger *device.Logger) (*device.Device, error) {
	link, err := tun.CreateTUN(name, mtu)
	if err != nil {
		return nil, err
	}
	file, err := ipc.UAPIOpen(name)
	if err != nil {
		return nil, fmt.Errorf("create socket: %w", err)
	}
	socket, err := ipc.UAPIListen(name, file)
	if err != nil {
		return nil, fmt.Errorf("listen on socket: %w", err)
	}
	d := device.NewDevice(link, conn.NewDefaultBind(), logger)
	go serveConfig(d, socket)
	return d, nil
}

func serveConfig(d *device.Device, socket net.Listener) {
	for {
		c, err := socket.Accept()
		if err != nil {
			return
		}
		go d.IpcHandle(c)
	}
}
