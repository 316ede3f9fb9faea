package conntrack

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// table is a connection to the kernel's table of flows.
type table struct{ handle *nl.SocketHandle }

func openTable() (table, error) {
	socket, err := nl.Subscribe(unix.NETLINK_NETFILTER)
	if err != nil {
		return table{}, fmt.Errorf("open the table of connections: %w", err)
	}
	return table{&nl.SocketHandle{Socket: socket}}, nil
}

func (t table) close() { t.handle.Close() }

// request sends a command, and calls each with the attributes of each flow in the answer. They are not collected, since
// a full table would take much memory. A flow that has ended meanwhile is no error.
func (t table) request(command, flags int, each func(attributes []byte), arguments ...nl.NetlinkRequestData) error {
	r := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|command, flags)
	r.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_NETFILTER: t.handle}
	r.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_INET, Version: nl.NFNETLINK_V0})
	for _, a := range arguments {
		r.AddData(a)
	}
	err := r.ExecuteIter(unix.NETLINK_NETFILTER, 0, func(message []byte) bool {
		if each != nil {
			each(message[nl.SizeofNfgenmsg:])
		}
		return true
	})
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}
