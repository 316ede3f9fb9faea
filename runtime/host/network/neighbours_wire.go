package network

import (
	"encoding/binary"
	"hash/fnv"
	"net/netip"
	"slices"

	"warren.io/warren/runtime/host"
)

// The first byte of a message is its type. Unknown types are ignored.
const (
	typePing      = 'P' // has no content, and only gives the mesh a packet to which it expects a reply
	typeSubscribe = 'S' // has the digest of the last report that the sender got, if any
	typeReport    = 'R' // has a byte for Blocked, and then the tasks
	typeUnchanged = 'U' // answers a subscription that has the digest of the present report
	typeAck       = 'A' // has the digest of the report that it answers
)

// The layout of a task in a report.
const (
	atAddress = 4
	atReady   = 8
	taskSize  = 9
)

func encodeReport(r host.NodeReport) []byte {
	message := []byte{typeReport, flag(r.Blocked)}
	for _, t := range r.Tasks {
		address := t.Address.As4()
		message = binary.BigEndian.AppendUint32(message, t.Replica)
		message = append(message, address[:]...)
		message = append(message, flag(t.Ready))
	}
	return message
}

func decodeReport(message []byte) (r host.NodeReport, ok bool) {
	const headerSize = 2
	if len(message) < headerSize || (len(message)-headerSize)%taskSize != 0 {
		return r, false
	}
	r.Blocked = message[1] != 0
	for t := range slices.Chunk(message[headerSize:], taskSize) {
		r.Tasks = append(r.Tasks, host.TaskReport{
			Replica: binary.BigEndian.Uint32(t),
			Address: netip.AddrFrom4([4]byte(t[atAddress:])),
			Ready:   t[atReady] != 0,
		})
	}
	return r, true
}

func flag(set bool) byte {
	if set {
		return 1
	}
	return 0
}

func digestOf(message []byte) string {
	h := fnv.New64a()
	h.Write(message)
	return string(h.Sum(nil))
}
