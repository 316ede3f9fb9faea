package conntrack

import (
	"fmt"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// HalfClosedTimeout is how long a silent connection is remembered after one side has closed it.
const HalfClosedTimeout = time.Hour

// Labels are the 128 bits that packet rules can set on a flow.
type Labels [16]byte

// ClosedBy returns the label which says that a side has sent a FIN. The client's direction is 0, the server's 1.
// These are the last two bits, since administrators number their labels from the first.
func ClosedBy(direction byte) Labels { return Labels{15: 0x40 << direction} }

func (f Flow) isClosedBy(direction byte) bool { return f.labels[15]&ClosedBy(direction)[15] != 0 }

// KeepHalfClosed corrects those of the TCP connections that count as closed, although only one side has sent a FIN.
// A tuple may be of either direction.
func KeepHalfClosed(connections []Tuple) error {
	if len(connections) == 0 {
		return nil
	}
	t, err := openTable()
	if err != nil {
		return err
	}
	defer t.close()
	state := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_PROTOINFO, nil)
	state.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_PROTOINFO_TCP, nil).AddRtAttr(nl.CTA_PROTOINFO_TCP_STATE, []byte{byte(closeWait)})
	timeout := nl.NewRtAttr(nl.CTA_TIMEOUT, nl.BEUint32Attr(uint32(HalfClosedTimeout.Seconds())))
	for _, c := range connections {
		var f Flow
		err := t.request(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_ACK, func(attributes []byte) { f = parseFlow(attributes) }, c.attribute())
		if err == nil && f.IsEnding() && f.isClosedBy(0) != f.isClosedBy(1) {
			err = t.request(nl.IPCTNL_MSG_CT_NEW, unix.NLM_F_ACK, nil, c.attribute(), state, timeout)
		}
		if err != nil {
			return fmt.Errorf("keep the connection between %s and %s: %w", c.From, c.To, err)
		}
	}
	return nil
}
