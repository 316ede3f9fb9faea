package agent

import (
	"fmt"
	"slices"

	"github.com/prometheus/procfs"

	"warren.io/warren/runtime/host"
)

const tcpListen = 10

// taskListens implements tasks.Listens. A UDP socket counts unless it is connected to one peer. In doubt a task
// listens, so that no request is lost.
//
//nolint:staticcheck // netlink would have to enter the task's namespace
func taskListens(task host.State) bool {
	proc, err := procfs.NewFS(fmt.Sprint("/proc/", task.PID))
	if err != nil {
		return true
	}
	tcp, tcpErr := proc.NetTCP()
	udp, udpErr := proc.NetUDP()
	if tcpErr != nil || udpErr != nil {
		return true
	}
	tcp6, _ := proc.NetTCP6() // a kernel may lack IPv6
	udp6, _ := proc.NetUDP6()
	for _, socket := range slices.Concat(tcp, tcp6) {
		if socket.St == tcpListen && !socket.LocalAddr.IsLoopback() {
			return true
		}
	}
	for _, socket := range slices.Concat(udp, udp6) {
		if socket.RemPort == 0 && !socket.LocalAddr.IsLoopback() {
			return true
		}
	}
	return false
}
