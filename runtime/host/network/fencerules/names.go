package fencerules

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/policy/fence"
)

const dnsPort = 53

// Names is the part of the fences that lives in the DNS server, so that it works while warren is stopped. The zero value
// is ready for use, and safe for concurrent use.
type Names struct {
	mu sync.Mutex
	// kernel stays open, since closing a connection after a deletion takes about 10 ms.
	kernel *nftables.Conn
	// allowed has when an address was last added to a set, so that a repeated query is no transaction.
	allowed map[allowance]time.Time
	// recent and older have the names by which tasks have found addresses, the latest first. When recent is full,
	// it replaces older.
	recent, older map[lookup][]string
}

type allowance struct {
	set     string
	written int64 // of the task's file
	address netip.Addr
}

type lookup struct{ task, address netip.Addr }

const (
	maxAllowances = 4096
	maxLookups    = 1024
	maxNames      = 4 // of one lookup
	renewAfter    = addressLife / 24
)

// Closes reports whether a task is kept from an address by a closed range.
func Closes(runDir string, task, address netip.Addr) bool {
	f, _ := readTask(runDir, task) // most tasks have no file
	_, isClosed := f.Fence.Closes(address)
	return isClosed
}

// AllowsName reports whether a rule of a task covers a name, so that the answer decides what the task reaches.
func AllowsName(runDir string, task netip.Addr, question string) bool {
	f, _ := readTask(runDir, task) // most tasks have no file
	return slices.ContainsFunc(f.Fence.Names(), func(name string) bool { return fence.Matches(name, question) })
}

// Record lets a task reach the addresses in an answer, if its rules allow the name that it has asked for. The server
// calls it before it sends the answer.
func (n *Names) Record(runDir string, task netip.Addr, question string, answer []dns.RR) error {
	addresses := addressesIn(answer)
	if len(addresses) == 0 {
		return nil
	}
	f, _ := readTask(runDir, task) // most tasks have no file
	if f.ID == "" {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range addresses {
		n.remember(lookup{task, a}, strings.TrimSuffix(strings.ToLower(question), "."))
	}
	var errs []error
	for _, name := range f.Fence.Names() {
		if fence.Matches(name, question) {
			errs = append(errs, n.allow(task, name, f.Written, addresses))
		}
	}
	return errors.Join(errs...)
}

func (n *Names) remember(key lookup, name string) {
	names := []string{name}
	for _, other := range n.namesOf(key) {
		if other != name && len(names) < maxNames {
			names = append(names, other)
		}
	}
	if len(n.recent) >= maxLookups {
		n.recent, n.older = nil, n.recent
	}
	meta.SetEntry(&n.recent, key, names)
}

func (n *Names) namesOf(key lookup) []string {
	if names, found := n.recent[key]; found {
		return names
	}
	return n.older[key]
}

func addressesIn(answer []dns.RR) (all []netip.Addr) {
	for _, record := range answer {
		var ip []byte
		switch r := record.(type) {
		case *dns.A:
			ip = r.A.To4()
		case *dns.AAAA:
			ip = r.AAAA
		}
		if a, ok := netip.AddrFromSlice(ip); ok {
			all = append(all, a)
		}
	}
	return all
}

func (n *Names) allow(task netip.Addr, name string, written int64, addresses []netip.Addr) error {
	if len(n.allowed) >= maxAllowances {
		n.allowed = nil
	}
	for _, a := range addresses {
		set := nameSet(task, name, familyOf(a))
		key := allowance{set.Name, written, a}
		if at, found := n.allowed[key]; found && time.Since(at) < renewAfter {
			continue
		}
		err := n.renew(set, a)
		hasNoIPv6 := a.Is6() && errors.Is(err, unix.ENOENT)
		if err != nil && !hasNoIPv6 {
			return fmt.Errorf("let %s reach %s at %s: %w", task, name, a, err)
		}
		meta.SetEntry(&n.allowed, key, time.Now())
	}
	return nil
}

// renew adds an address anew, since older kernels keep the expiry of an element that is added again.
func (n *Names) renew(set *nftables.Set, a netip.Addr) (err error) {
	if n.kernel == nil {
		if n.kernel, err = nftables.New(nftables.AsLasting()); err != nil {
			return err
		}
	}
	c, element := n.kernel, []nftables.SetElement{{Key: a.AsSlice()}}
	err = errors.Join(c.SetAddElements(set, element), c.SetDeleteElements(set, element), c.SetAddElements(set, element), c.Flush())
	if err != nil && !errors.Is(err, unix.ENOENT) { // unread replies would be taken for those of the next transaction
		n.kernel = nil
		return errors.Join(err, c.CloseLasting())
	}
	return err
}

// lookupZone ends the queries of the class CHAOS by which warren asks for the name of an address.
const lookupZone = ".lookups.warren."

func (l lookup) query() string {
	return hex.EncodeToString(l.address.AsSlice()) + "." + hex.EncodeToString(l.task.AsSlice()) + lookupZone
}

// Answer returns the names by which a task has found an address. isLookup is false for any other query.
func (n *Names) Answer(query string) (names []string, isLookup bool) {
	rest, isLookup := strings.CutSuffix(query, lookupZone)
	address, task, _ := strings.Cut(rest, ".")
	parse := func(text string) netip.Addr {
		data, _ := hex.DecodeString(text)
		a, _ := netip.AddrFromSlice(data)
		return a
	}
	key := lookup{parse(task), parse(address)}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.namesOf(key), isLookup
}

// addNames asks the DNS server for the names of refused addresses. They stay without if it does not answer.
func addNames(ctx context.Context, server netip.AddrPort, task netip.Addr, all []fence.Refusal) {
	client := dns.Client{Timeout: time.Second, UDPSize: dns.DefaultMsgSize}
	for i := range all {
		query := new(dns.Msg).SetQuestion(lookup{task, all[i].Address}.query(), dns.TypePTR)
		query.Question[0].Qclass = dns.ClassCHAOS
		reply, _, err := client.ExchangeContext(ctx, query, server.String())
		if err != nil {
			return
		}
		var names []string
		for _, record := range reply.Answer {
			if name, ok := record.(*dns.PTR); ok {
				names = append(names, strings.TrimSuffix(name.Ptr, "."))
			}
		}
		if len(names) > 0 {
			all[i].Name, all[i].OtherNames = names[0], names[1:]
		}
	}
}
