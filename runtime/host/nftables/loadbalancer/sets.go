package loadbalancer

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/nftables"

	"warren.io/warren/runtime/host/nftables/nft"
)

// The sets of the table. Each field of a key takes four bytes.
var (
	table = &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName}
	// slotMap maps address, protocol, port and slot to the address and port of a task.
	slotMap = &nftables.Set{Table: table, Name: "slots", IsMap: true, Concatenation: true,
		KeyType:  nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetProto, nftables.TypeInetService, nftables.TypeMark),
		DataType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetService)}
	// largeSet and stickySet have the frontends with a large table; those in stickySet select the slot by the client's address.
	largeSet  = frontendSet("large")
	stickySet = frontendSet("sticky")
	// vacantSet has the frontends for all ports that have no backend.
	vacantSet = frontendSet("vacant")
	// directSet has the backends of direct pools. Each address is paired with itself, because a rule cannot compare two fields of a packet.
	directSet = &nftables.Set{Table: table, Name: "direct", Concatenation: true,
		KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeIPAddr)}
	sets = []*nftables.Set{slotMap, largeSet, stickySet, vacantSet, directSet}
	// refusedSet has the clients, by address and port, whose connections were refused a moment ago. The kernel fills it.
	refusedSet = &nftables.Set{Table: table, Name: "refused", Concatenation: true, Dynamic: true, HasTimeout: true, Timeout: 10 * time.Second, Size: 1 << 16,
		KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetService)}
)

func frontendSet(name string) *nftables.Set {
	return &nftables.Set{Table: table, Name: name, Concatenation: true,
		KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetProto, nftables.TypeInetService)}
}

// elements are the elements of each set, by their keys.
type elements map[*nftables.Set]map[string]string

func elementsOf(ways map[frontend]pool) elements {
	out := elements{slotMap: {}, largeSet: {}, stickySet: {}, vacantSet: {}, directSet: {}}
	for f, w := range ways {
		key := f.key()
		for i, t := range w.assignSlots() {
			out[slotMap][string(binary.NativeEndian.AppendUint32(slices.Clone(key), uint32(i)))] = t.value()
		}
		for i := 0; w.direct && i < len(w.backends); i++ {
			out[directSet][string(bytes.Repeat(w.backends[i].address[:], 2))] = ""
		}
		switch {
		case len(w.backends) == 0:
			out[vacantSet][string(key)] = ""
		case w.slotCount() != largeTable:
		case w.sticky:
			out[stickySet][string(key)] = ""
		default:
			out[largeSet][string(key)] = ""
		}
	}
	return out
}

// pools returns the pools that elements were created from, without the order of their backends.
func (e elements) pools() map[frontend]pool {
	out, seen := map[frontend]pool{}, map[string]bool{}
	for k, v := range e[slotMap] {
		if id := k[:12] + v; len(k) == 16 && len(v) == 8 && !seen[id] {
			seen[id] = true
			f := frontend{[4]byte([]byte(k)), k[4], binary.BigEndian.Uint16([]byte(k)[8:])}
			out[f] = pool{backends: append(out[f].backends, backend{[4]byte([]byte(v)), binary.BigEndian.Uint16([]byte(v)[4:])})}
		}
	}
	return out
}

func (f frontend) key() []byte {
	key := make([]byte, 12, 16)
	copy(key, f.address[:])
	key[4] = f.protocol
	binary.BigEndian.PutUint16(key[8:], f.port)
	return key
}

func (t backend) value() string {
	value := make([]byte, 8)
	copy(value, t.address[:])
	binary.BigEndian.PutUint16(value[4:], t.port)
	return string(value)
}

// write applies the differences in one transaction.
func write(c *nftables.Conn, old, want elements) error {
	for _, set := range sets {
		var drop, add []nftables.SetElement
		for k, v := range old[set] {
			if now, ok := want[set][k]; !ok || now != v {
				drop = append(drop, nftables.SetElement{Key: []byte(k)})
			}
		}
		for k, v := range want[set] {
			if was, ok := old[set][k]; !ok || was != v {
				add = append(add, nftables.SetElement{Key: []byte(k), Val: []byte(v)})
			}
		}
		if err := nft.Change(c.SetDeleteElements, set, drop); err != nil {
			return err
		}
		if err := nft.Change(c.SetAddElements, set, add); err != nil {
			return err
		}
	}
	return c.Flush()
}

// replace replaces all elements, unless they are the same already. It flushes the sets because what was read may be incomplete: the kernel may omit
// elements while it grows a set.
func replace(c *nftables.Conn, old, want elements) error {
	if maps.EqualFunc(old, want, maps.Equal) {
		return nil
	}
	for _, set := range sets {
		c.FlushSet(set)
	}
	return write(c, nil, want)
}

// read returns the elements in the kernel. It reads until the result is the same twice.
func read(c *nftables.Conn) (elements, error) {
	before, err := readOnce(c)
	for range 10 {
		var now elements
		if err == nil {
			now, err = readOnce(c)
		}
		if err != nil || maps.EqualFunc(before, now, maps.Equal) {
			return now, err
		}
		before = now
	}
	return before, nil
}

func readOnce(c *nftables.Conn) (elements, error) {
	out := elements{}
	for _, set := range sets {
		all, err := c.GetSetElements(set)
		if err != nil {
			return nil, fmt.Errorf("read set %s: %w", set.Name, err)
		}
		out[set] = make(map[string]string, len(all))
		for _, e := range all {
			out[set][string(e.Key)] = string(e.Val)
		}
	}
	return out, nil
}

// connect opens a connection that is kept, since closing it blocks until the kernel has freed what was deleted, which takes about 10 ms.
func connect() (*nftables.Conn, error) {
	c, err := nftables.New(nftables.AsLasting(), nft.LargeBuffers)
	if err != nil {
		return nil, fmt.Errorf("open nftables: %w", err)
	}
	return c, nil
}
