//go:build e2e

package compose

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"warren.io/warren/e2e/harness"
)

// plc is a Modbus server that takes one connection.
type plc struct {
	busy                  atomic.Bool
	lastRegister, refused atomic.Int32
}

func (s *site) startPLC() *plc {
	l := s.outside.Listen(":502")
	s.T.Cleanup(func() { l.Close() })
	p := &plc{}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go p.serve(c)
		}
	}()
	return p
}

// serve answers requests to read one register.
func (p *plc) serve(c net.Conn) {
	defer c.Close()
	if p.busy.Swap(true) {
		p.refused.Add(1)
		return
	}
	defer p.busy.Store(false)
	for request := make([]byte, 12); ; {
		if _, err := io.ReadFull(c, request); err != nil {
			return
		}
		p.lastRegister.Store(int32(binary.BigEndian.Uint16(request[8:])))
		unit, function := request[6], request[7]
		c.Write(append(request[:4:4], 0, 5, unit, function, 2, 0, 42))
	}
}

// whoIs asks the LAN for BACnet devices, and returns the number of the first that answers, or 0.
func (s *site) whoIs(broadcast string) byte {
	var c *net.UDPConn
	harness.Must(s.T, s.outside.Do(func() (err error) {
		c, err = net.ListenUDP("udp4", &net.UDPAddr{Port: 47809})
		return err
	}))
	defer c.Close()
	_, err := c.WriteTo([]byte{0x81, 0x0b, 0, 8, 1, 0, 0x10, 8}, &net.UDPAddr{IP: net.ParseIP(broadcast), Port: 47808})
	harness.Must(s.T, err)
	harness.Must(s.T, c.SetDeadline(time.Now().Add(3*time.Second)))
	iAm := make([]byte, 20)
	_, _ = c.Read(iAm) // stays zero
	return iAm[12]
}

// expectRecord queries a name server from the LAN.
func (s *site) expectRecord(server, name, address string) {
	s.T.Helper()
	s.Await(fmt.Sprintf("%s says that %s is %s", server, name, address), func() bool {
		c, err := s.outside.Dial(s.T.Context(), "udp", server+":53")
		harness.Must(s.T, err)
		defer c.Close()
		r, _, err := new(dns.Client).ExchangeWithConn(new(dns.Msg).SetQuestion(name+".", dns.TypeA), &dns.Conn{Conn: c})
		return err == nil && len(r.Answer) == 1 && strings.HasSuffix(r.Answer[0].String(), "\t"+address)
	})
}

// weigh sends a line to the program that has /dev/scale open.
//
// That device is /dev/ptmx: the other end of a pseudoterminal cannot be opened under another name. So the program has
// made the terminal, and the scale has to borrow its descriptor to get at the other end.
func (s *site) weigh(weight string) {
	s.T.Helper()
	var port int
	s.Await("a program opens /dev/scale", func() (ok bool) {
		port, ok = s.borrow("/dev/scale")
		return ok
	})
	defer unix.Close(port)
	harness.Must(s.T, unix.IoctlSetPointerInt(port, unix.TIOCSPTLCK, 0))
	const flags = unix.O_RDWR | unix.O_NOCTTY | unix.O_CLOEXEC
	fd, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(port), unix.TIOCGPTPEER, flags)
	if errno != 0 {
		s.T.Fatal(errno)
	}
	scale := os.NewFile(fd, "scale")
	s.T.Cleanup(func() { scale.Close() })
	_, err := fmt.Fprintln(scale, weight)
	harness.Must(s.T, err)
}

// borrow copies the descriptor that a process of the machine has for a path.
func (s *site) borrow(path string) (fd int, ok bool) {
	processes, err := s.Processes()
	harness.Must(s.T, err)
	for _, p := range processes {
		links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.PID))
		for _, link := range links {
			if target, _ := os.Readlink(link); target != path {
				continue
			}
			process, err := unix.PidfdOpen(p.PID, 0)
			if err != nil {
				return 0, false
			}
			number, _ := strconv.Atoi(filepath.Base(link))
			fd, err = unix.PidfdGetfd(process, number, 0)
			unix.Close(process)
			return fd, err == nil
		}
	}
	return 0, false
}
