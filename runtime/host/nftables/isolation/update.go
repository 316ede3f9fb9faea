package isolation

import (
	"errors"
	"fmt"
	"slices"

	"github.com/google/nftables"

	"warren.io/warren/runtime/host/nftables/nft"
)

// keepNumbers gives the sets of networks the numbers that they have in old, and new sets numbers that old does not use.
func (w *policy) keepNumbers(old *policy) {
	next := uint32(0)
	for _, n := range old.numbers {
		next = max(next, n+1)
	}
	renumber := map[uint32]uint32{}
	for names, n := range w.numbers {
		was, ok := old.numbers[names]
		if !ok {
			was, next = next, next+1
		}
		renumber[n], w.numbers[names] = was, was
	}
	for a, n := range w.groups {
		w.groups[a] = renumber[n]
	}
	for i, pair := range w.connected {
		w.connected[i] = [2]uint32{renumber[pair[0]], renumber[pair[1]]}
	}
}

// hasRulesOf reports whether two policies differ in the elements of their sets only.
func (w policy) hasRulesOf(old *policy) bool {
	return len(w.groups) > 0 && len(old.groups) > 0 && w.network == old.network && w.services == old.services && w.mac == old.mac
}

// update changes the elements that differ from old, in one transaction. Every start of a task waits for that, and the
// connections of others must not notice it.
func (w policy) update(old *policy) error {
	c, err := nftables.New(nft.LargeBuffers)
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	ip := &nftables.Table{Family: nftables.TableFamilyIPv4, Name: TableName}
	bridge := &nftables.Table{Family: nftables.TableFamilyBridge, Name: TableName}
	change := func(set *nftables.Set, was, is []nftables.SetElement) error {
		gone := without(was, is)
		for i := range gone {
			gone[i].Val = nil
		}
		return errors.Join(nft.Change(c.SetDeleteElements, set, gone), nft.Change(c.SetAddElements, set, without(is, was)))
	}
	if err := errors.Join(
		change(membersSet(bridge), keysOf(old.members()), keysOf(w.members())),
		change(placesSet(ip), old.places(), w.places()),
		change(togetherSet(ip), old.pairs(), w.pairs()),
		change(apartSet(ip), keysOf(old.restricted), keysOf(w.restricted)),
	); err != nil {
		return err
	}
	return c.Flush()
}

// without returns the elements of all that are not among others with the same value.
func without(all, others []nftables.SetElement) []nftables.SetElement {
	there := make(map[string]bool, len(others))
	for _, e := range others {
		there[string(e.Key)+string(e.Val)] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(e nftables.SetElement) bool { return there[string(e.Key)+string(e.Val)] })
}

func membersSet(t *nftables.Table) *nftables.Set {
	return &nftables.Set{Table: t, Name: "members", KeyType: nftables.TypeIPAddr}
}

func placesSet(t *nftables.Table) *nftables.Set {
	return &nftables.Set{Table: t, Name: "places", IsMap: true, KeyType: nftables.TypeIPAddr, DataType: nftables.TypeMark}
}

func togetherSet(t *nftables.Table) *nftables.Set {
	return &nftables.Set{Table: t, Name: "together", Concatenation: true,
		KeyType: nftables.MustConcatSetType(nftables.TypeMark, nftables.TypeMark)}
}

func apartSet(t *nftables.Table) *nftables.Set {
	return &nftables.Set{Table: t, Name: "apart", KeyType: nftables.TypeIPAddr}
}

func (w policy) places() []nftables.SetElement {
	members := w.members()
	elements := keysOf(members)
	for i, a := range members {
		elements[i].Val = native(w.groups[a])
	}
	return elements
}

func (w policy) pairs() []nftables.SetElement {
	elements := make([]nftables.SetElement, len(w.connected))
	for i, pair := range w.connected {
		elements[i].Key = append(native(pair[0]), native(pair[1])...)
	}
	return elements
}
