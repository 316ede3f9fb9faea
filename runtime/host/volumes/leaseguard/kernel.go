package leaseguard

import (
	"encoding/binary"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// killTimer is a POSIX timer that kills this process, even while it is stopped.
type killTimer int32

func newKillTimer() (t killTimer, _ error) {
	event := struct { // sigevent, for SIGEV_SIGNAL
		_      uintptr
		signal int32
		_      [15]int32
	}{signal: int32(unix.SIGKILL)}
	_, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&event)), uintptr(unsafe.Pointer(&t)))
	if errno != 0 {
		return 0, os.NewSyscallError("timer_create", errno)
	}
	return t, nil
}

// set moves the timer to a time of CLOCK_BOOTTIME. That cannot fail.
func (t killTimer) set(at time.Duration) {
	value := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(at))}
	_, _, _ = unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(t), unix.TIMER_ABSTIME, uintptr(unsafe.Pointer(&value)), 0, 0, 0)
}

// deleteLinks deletes a group of links. The calling thread stays in their network namespace.
func deleteLinks(namespace *os.File, group uint32) error {
	if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
		return err
	}
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(socket) }()
	request := struct {
		Header    unix.NlMsghdr
		Link      unix.IfInfomsg
		Attribute unix.RtAttr
		Group     uint32
	}{Attribute: unix.RtAttr{Len: unix.SizeofRtAttr + 4, Type: unix.IFLA_GROUP}, Group: group}
	request.Header = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.RTM_DELLINK, Flags: unix.NLM_F_REQUEST}
	message, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return err
	}
	return unix.Sendto(socket, message, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
}
