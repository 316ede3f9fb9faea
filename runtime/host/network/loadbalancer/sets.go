package loadbalancer

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/nftables"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

var table = &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName}

// scope is a kind of frontend, by the fields of a packet that select one. Each has its own sets and chains, since nft can neither list nor
// load a key with a constant in it.
type scope struct {
	name          string
	address, port bool // port includes the protocol
	// slots maps a frontend and a slot to a task. large and sticky have the frontends with a large table; those in sticky select the slot by
	// the client's address.
	slots, large, sticky *nftables.Set
}

var (
	onePort, allPorts, published = newScope("ports", true, true), newScope("all-ports", true, false), newScope("published", false, true)

	// pingSet has the virtual IPs that have a backend, vacantSet the frontends for all ports that have none.
	pingSet, vacantSet = newSet("pings", nftables.TypeIPAddr), newSet("vacant", nftables.TypeIPAddr)
	// directSet has the backends of direct pools. Each address is paired with itself, because a rule cannot compare two fields of a packet.
	directSet = newSet("direct", nftables.TypeIPAddr, nftables.TypeIPAddr)
	sets      = slices.Concat(onePort.sets(), allPorts.sets(), published.sets(),
		[]*nftables.Set{pingSet, vacantSet, directSet, gatewaySet, localhostSet},
		[]*nftables.Set{onePortGate.obeying, onePortGate.bypassing, publishedGate.obeying, publishedGate.bypassing})
	// dynamicSets are filled by the kernel.
	dynamicSets = []*nftables.Set{refusedSet, passedSet}
	// refusedSet has the clients, by address and port, whose connections were refused a moment ago. The kernel fills it.
	refusedSet = &nftables.Set{Table: table, Name: "refused", Concatenation: true, Dynamic: true, HasTimeout: true, Timeout: 10 * time.Second, Size: 1 << 16,
		KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetService)}
)

func newScope(name string, address, port bool) *scope {
	var key []nftables.SetDatatype
	if address {
		key = append(key, nftables.TypeIPAddr)
	}
	task := nftables.TypeIPAddr
	if port {
		key = append(key, nftables.TypeInetProto, nftables.TypeInetService)
		task = nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetService)
	}
	s := &scope{name: name, address: address, port: port, large: newSet(name+"-large", key...), sticky: newSet(name+"-sticky", key...),
		slots: newSet(name+"-slots", append(key, nftables.TypeClassID)...)}
	s.slots.IsMap, s.slots.DataType = true, task
	return s
}

func newSet(name string, key ...nftables.SetDatatype) *nftables.Set {
	if len(key) == 1 {
		return &nftables.Set{Table: table, Name: name, KeyType: key[0]}
	}
	return &nftables.Set{Table: table, Name: name, Concatenation: true, KeyType: nftables.MustConcatSetType(key...)}
}

func (s *scope) sets() []*nftables.Set { return []*nftables.Set{s.slots, s.large, s.sticky} }

func (f frontend) scope() *scope {
	switch {
	case f.protocol == anyProtocol:
		return allPorts
	case f.address == [4]byte{}:
		return published
	}
	return onePort
}

// key returns the key of a frontend. Each field takes four bytes.
func (s *scope) key(f frontend) (key []byte) {
	if s.address {
		key = append(key, f.address[:]...)
	}
	if s.port {
		key = append(key, f.protocol, 0, 0, 0, byte(f.port>>8), byte(f.port), 0, 0)
	}
	return key
}

// parse returns the frontend and the backend of a slot.
func (s *scope) parse(key, value []byte) (f frontend, t backend, ok bool) {
	if len(key) != len(s.key(f))+4 || len(value) != len(s.value(t)) {
		return f, t, false
	}
	if t.address = [4]byte(value); s.address {
		f.address, key = [4]byte(key), key[4:]
	}
	if s.port {
		f.protocol, f.port, t.port = key[0], binary.BigEndian.Uint16(key[4:]), binary.BigEndian.Uint16(value[4:])
	}
	return f, t, true
}

func (s *scope) value(t backend) string {
	if !s.port {
		return string(t.address[:])
	}
	return string(append(t.address[:], byte(t.port>>8), byte(t.port), 0, 0))
}

// elements are the elements of each set, by their keys.
type elements map[*nftables.Set]map[string]string

func elementsOf(ways map[frontend]pool) elements { return elementsBeyond(ways, nil) }

// elementsBeyond returns the elements of some pools, without the slots that are the same in others.
func elementsBeyond(ways, others map[frontend]pool) elements {
	out := elements{}
	for _, set := range sets {
		out[set] = map[string]string{}
	}
	for f, w := range ways {
		if f.protocol == icmp {
			out[pingSet][string(f.address[:])] = ""
			continue
		}
		s := f.scope()
		key := slices.Clip(s.key(f))
		known := others[f].assignSlots()
		for i, t := range w.assignSlots() {
			if i < len(known) && known[i] == t {
				continue
			}
			out[s.slots][string(binary.NativeEndian.AppendUint32(key, uint32(i)))] = s.value(t)
		}
		if f.isOpenAtGateway(w) {
			out[gatewaySet][string(key)] = ""
		}
		if set := f.gateSet(w); set != nil {
			out[set][string(key)] = ""
		}
		if w.onlyLocalhost {
			out[localhostSet][string(key)] = ""
		}
		for i := 0; w.direct && i < len(w.backends); i++ {
			out[directSet][string(bytes.Repeat(w.backends[i].address[:], 2))] = ""
		}
		switch {
		case len(w.backends) == 0:
			out[vacantSet][string(key)] = ""
		case w.slotCount() != largeTable:
		case w.sticky:
			out[s.sticky][string(key)] = ""
		default:
			out[s.large][string(key)] = ""
		}
	}
	return out
}

// pools returns the pools that slots were created from, without the order of their backends.
func (e elements) pools() map[frontend]pool {
	type pair struct {
		frontend
		backend
	}
	out, seen := map[frontend]pool{}, map[pair]bool{}
	for _, s := range []*scope{onePort, allPorts, published} {
		for k, v := range e[s.slots] {
			if f, t, ok := s.parse([]byte(k), []byte(v)); ok && !seen[pair{f, t}] {
				seen[pair{f, t}] = true
				out[f] = pool{backends: append(out[f].backends, t)}
			}
		}
	}
	return out
}

// smallTableOf returns the first slots of a frontend, or nil if they do not fill a small table.
func (e elements) smallTableOf(f frontend) (slots []backend) {
	s := f.scope()
	for i := range uint32(smallTable) {
		key := binary.NativeEndian.AppendUint32(s.key(f), i)
		_, t, ok := s.parse(key, []byte(e[s.slots][string(key)]))
		if !ok {
			return nil
		}
		slots = append(slots, t)
	}
	return slots
}

// write applies the differences in one transaction.
func write(c *nftables.Conn, old, want elements) error {
	if err := queueChanges(c, old, want); err != nil {
		return err
	}
	return c.Flush()
}

func queueChanges(c *nftables.Conn, old, want elements) error {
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
	return nil
}

// replace replaces all elements, unless they are the same already. It flushes the sets because what was read may be incomplete: the kernel may omit
// elements while it grows a set.
func replace(c *nftables.Conn, old, want elements) error {
	if !slices.ContainsFunc(sets, func(s *nftables.Set) bool { return !maps.Equal(old[s], want[s]) }) {
		return nil
	}
	for _, set := range sets {
		c.FlushSet(set)
	}
	return write(c, nil, want)
}

// existingSets returns the sets that the table has, by name.
func existingSets(c *nftables.Conn) (map[string]*nftables.Set, error) {
	tables, err := c.ListTablesOfFamily(table.Family)
	if err != nil {
		return nil, fmt.Errorf("list tables: %w", err)
	}
	out := map[string]*nftables.Set{}
	if !slices.ContainsFunc(tables, func(t *nftables.Table) bool { return t.Name == TableName }) {
		return out, nil
	}
	all, err := c.GetSets(table)
	if err != nil {
		return nil, fmt.Errorf("list sets: %w", err)
	}
	for _, s := range all {
		out[s.Name] = s
	}
	return out, nil
}

// queueSets creates the sets, and empties those that exist. It replaces those of another form, as nft creates them from a saved listing.
func queueSets(c *nftables.Conn, have map[string]*nftables.Set) error {
	for _, s := range slices.Concat(sets, dynamicSets) {
		if old := have[s.Name]; old != nil && (old.Concatenation != s.Concatenation || old.KeyType.GetNFTMagic() != s.KeyType.GetNFTMagic()) {
			c.DelSet(s)
		}
		if err := c.AddSet(s, nil); err != nil {
			return fmt.Errorf("create set %s: %w", s.Name, err)
		}
		c.FlushSet(s)
	}
	return nil
}

// deleteStaleSets deletes the sets that no rule uses. That takes a transaction after the one that replaces the rules: a packet that is
// amid the old rules must still find their elements.
func deleteStaleSets(c *nftables.Conn, have map[string]*nftables.Set) error {
	for name, old := range have {
		if !old.Anonymous && !slices.ContainsFunc(slices.Concat(sets, dynamicSets), func(s *nftables.Set) bool { return s.Name == name }) {
			c.DelSet(old)
		}
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("delete unused sets: %w", err)
	}
	return nil
}

// read returns the elements in the kernel. It reads until the result is the same twice.
func read(c *nftables.Conn, have map[string]*nftables.Set) (elements, error) {
	before, err := readOnce(c, have)
	for range 10 {
		var now elements
		if err == nil {
			now, err = readOnce(c, have)
		}
		if err != nil || maps.EqualFunc(before, now, maps.Equal) {
			return now, err
		}
		before = now
	}
	return before, nil
}

func readOnce(c *nftables.Conn, have map[string]*nftables.Set) (elements, error) {
	out := elements{}
	for _, set := range sets {
		if have[set.Name] == nil {
			continue
		}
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
