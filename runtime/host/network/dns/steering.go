package dns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/proc"
)

// A socket that is bound to port 53 would keep other DNS servers from listening on all addresses, and the reverse.
// So our sockets have other ports, and a BPF program of the type sk_lookup steers the queries of tasks to them.
// The packets stay as they are: firewalls see port 53, and flushing their rules changes nothing.

// The descriptors of a server with steering, in order. One without has only the first two.
const (
	udpFile   = iota
	tcpFile   // listens
	replyFile // a raw socket at the server's address, which can send from port 53
	linkFile  // the program is attached while any process has this open
	steeredFiles
)

// loopbackAddress is the second address of a server with steering.
var loopbackAddress = netip.MustParseAddr(host.LoopbackDNS)

// CanSharePort reports whether the kernel lets the server work beside another one that listens on all addresses.
func CanSharePort() bool {
	sockets, err := openSteeredSockets(loopbackAddress)
	if err != nil {
		return false
	}
	defer CloseSockets(sockets)
	program, err := loadSteering(loopbackAddress, sockets)
	return err == nil && program.Close() == nil
}

// listen opens the descriptors of a server, with steering if possible.
func listen(ctx context.Context, at netip.Addr, log logr.Logger) ([]int, error) {
	if files := trySteering(at, log); files != nil {
		return files, nil
	}
	return Listen(ctx, at)
}

// trySteering returns the descriptors of listenSteered, or logs why there are none.
func trySteering(at netip.Addr, log logr.Logger) []int {
	files, err := listenSteered(at)
	if err != nil {
		log.Info("cannot share port 53 with a DNS server that listens on all addresses", "cause", err.Error())
	}
	return files
}

// listenSteered is like Listen, but leaves port 53 free.
func listenSteered(at netip.Addr) ([]int, error) {
	if !at.Is4() || at.IsLoopback() { // replies could not tell it from loopbackAddress
		return nil, fmt.Errorf("%s is not the address of a bridge", at)
	}
	sockets, err := openSteeredSockets(at)
	if err != nil {
		return nil, err
	}
	attachment, err := attachSteering(at, sockets)
	if err != nil {
		CloseSockets(sockets)
		return nil, fmt.Errorf("steer DNS queries with BPF: %w", err)
	}
	return append(sockets, attachment), nil
}

// isSteeredAt reports whether listenSteered has opened these descriptors for an address.
func isSteeredAt(files []int, at netip.Addr) bool {
	if len(files) != steeredFiles || !ListenAt(files[:replyFile], loopbackAddress) {
		return false
	}
	name, _ := unix.Getsockname(files[replyFile])
	v4, ok := name.(*unix.SockaddrInet4)
	return ok && netip.AddrFrom4(v4.Addr) == at
}

// openSteeredSockets does without package net, whose listeners use MPTCP, which BPF does not accept.
func openSteeredSockets(at netip.Addr) (sockets []int, err error) {
	open := func(kind, protocol int, address netip.Addr) {
		if err != nil {
			return
		}
		var fd int
		if fd, err = unix.Socket(unix.AF_INET, kind|unix.SOCK_CLOEXEC, protocol); err == nil {
			sockets = append(sockets, fd)
			err = unix.Bind(fd, &unix.SockaddrInet4{Addr: address.As4()})
		}
	}
	open(unix.SOCK_DGRAM, unix.IPPROTO_UDP, loopbackAddress)
	open(unix.SOCK_STREAM, unix.IPPROTO_TCP, loopbackAddress)
	open(unix.SOCK_RAW, unix.IPPROTO_UDP, at)
	if err == nil {
		err = unix.Listen(sockets[tcpFile], unix.SOMAXCONN)
	}
	if err == nil { // a raw socket would get a copy of each query
		dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
		err = unix.SetsockoptSockFprog(sockets[replyFile], unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	}
	if err != nil {
		CloseSockets(sockets)
		return nil, fmt.Errorf("open the sockets of the DNS server: %w", err)
	}
	return sockets, nil
}

// attachSteering returns the descriptor that keeps the program attached to this network namespace.
func attachSteering(at netip.Addr, sockets []int) (int, error) {
	program, err := loadSteering(at, sockets)
	if err != nil {
		return -1, err
	}
	defer program.Close()
	namespace, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return -1, err
	}
	defer namespace.Close()
	attachment, err := link.AttachNetNs(int(namespace.Fd()), program)
	if err != nil {
		return -1, err
	}
	defer attachment.Close()
	return unix.FcntlInt(uintptr(attachment.FD()), unix.F_DUPFD_CLOEXEC, 0)
}

func loadSteering(at netip.Addr, sockets []int) (program *ebpf.Program, err error) {
	load := func() error {
		program, err = newSteering(at, sockets)
		return err
	}
	if errors.Is(load(), unix.EPERM) { // this is how Linux 5.9 and 5.10 report RLIMIT_MEMLOCK
		err = proc.WithoutMemlockLimit(load)
	}
	return program, err
}

func newSteering(at netip.Addr, sockets []int) (*ebpf.Program, error) {
	const name = "warren_dns"
	byProtocol, err := ebpf.NewMap(&ebpf.MapSpec{
		Name: name, Type: ebpf.SockMap, KeySize: 4, ValueSize: 8, MaxEntries: unix.IPPROTO_UDP + 1,
	})
	if err != nil {
		return nil, err
	}
	defer byProtocol.Close() // the program keeps it
	for protocol, file := range map[uint32]int{unix.IPPROTO_UDP: udpFile, unix.IPPROTO_TCP: tcpFile} {
		if err := byProtocol.Put(protocol, uint64(sockets[file])); err != nil {
			return nil, err
		}
	}
	return ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: name, Type: ebpf.SkLookup, AttachType: ebpf.AttachSkLookup, Instructions: steering(at, byProtocol),
	})
}

// steering returns the program, which selects our sockets for port 53 of both addresses.
func steering(at netip.Addr, byProtocol *ebpf.Map) asm.Instructions {
	const protocol, localIP, localPort = 12, 40, 60 // offsets in struct bpf_sk_lookup
	const pass = 1                                  // SK_PASS
	const lookup, socket = asm.R6, asm.R7           // calls preserve these registers
	word := func(address [4]byte) int32 { return int32(binary.NativeEndian.Uint32(address[:])) }
	return asm.Instructions{
		asm.Mov.Reg(lookup, asm.R1),
		asm.LoadMem(asm.R2, lookup, localPort, asm.Word),
		asm.JNE.Imm32(asm.R2, port, "done"),
		asm.LoadMem(asm.R2, lookup, localIP, asm.Word), // 0 with IPv6
		asm.JEq.Imm32(asm.R2, word(loopbackAddress.As4()), "steer"),
		asm.JNE.Imm32(asm.R2, word(at.As4()), "done"),

		// socket = byProtocol[lookup.protocol]
		asm.LoadMem(asm.R2, lookup, protocol, asm.Word).WithSymbol("steer"),
		asm.StoreMem(asm.RFP, -4, asm.R2, asm.Word),
		asm.LoadMapPtr(asm.R1, byProtocol.FD()),
		asm.Mov.Reg(asm.R2, asm.RFP),
		asm.Add.Imm(asm.R2, -4),
		asm.FnMapLookupElem.Call(),
		asm.JEq.Imm(asm.R0, 0, "done"),
		asm.Mov.Reg(socket, asm.R0),

		asm.Mov.Reg(asm.R1, lookup),
		asm.Mov.Reg(asm.R2, socket),
		asm.Mov.Imm(asm.R3, 0),
		asm.FnSkAssign.Call(),
		asm.Mov.Reg(asm.R1, socket),
		asm.FnSkRelease.Call(),

		asm.Mov.Imm(asm.R0, pass).WithSymbol("done"),
		asm.Return(),
	}
}
