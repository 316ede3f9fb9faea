package nftables

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"os"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/fencerules"
)

// newGeneration is the type of the message that ends a transaction, ownTables the prefix of the names of our tables.
const (
	newGeneration = netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWGEN)
	ownTables     = TableName
)

// Watch calls changed whenever another program has changed one of Warren's tables: a firewall that reloads its rules often removes all others. It
// calls gates when an iptables chain that packets of tasks must pass may drop them from now on. It calls rules after any change by another program. It returns
// when ctx ends. Lost messages count as a change.
func Watch(ctx context.Context, changed, gates, rules func()) error {
	own, err := os.ReadFile("/proc/self/comm")
	if err != nil {
		return fmt.Errorf("watch nftables: %w", err)
	}
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)})
	if err != nil {
		return fmt.Errorf("watch nftables: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	defer c.Close()
	_ = c.SetReadBuffer(64 << 20) // includes messages about our own changes
	ours, gate, matters := false, false, false
	for ctx.Err() == nil {
		all, err := c.Receive()
		if err != nil {
			if ctx.Err() == nil {
				changed()
				rules()
			}
			continue
		}
		for _, m := range all {
			if addsName(m) {
				continue
			}
			if m.Header.Type != newGeneration {
				matters = true
				ours = ours || bytes.HasPrefix(attribute(m, 1), []byte(ownTables)) // the first attribute of all other messages is the table
				gate = gate || changesFilter(m)
				continue
			}
			byOthers := !bytes.Equal(bytes.TrimRight(attribute(m, unix.NFTA_GEN_PROC_NAME), "\x00"), bytes.TrimSpace(own))
			switch {
			case ours && byOthers:
				changed()
			case gate && byOthers:
				gates()
			}
			if byOthers && matters {
				rules()
			}
			ours, gate, matters = false, false, false
		}
	}
	return ctx.Err()
}

// addsName reports whether a message is about the address of a name in a fence, which the DNS server keeps.
func addsName(m netlink.Message) bool {
	kind := m.Header.Type & 0xff
	isElement := kind == unix.NFT_MSG_NEWSETELEM || kind == unix.NFT_MSG_DELSETELEM
	return isElement && bytes.HasPrefix(attribute(m, unix.NFTA_SET_ELEM_LIST_TABLE), []byte(fencerules.TableName)) &&
		bytes.HasPrefix(attribute(m, unix.NFTA_SET_ELEM_LIST_SET), []byte(fencerules.NameSetPrefix))
}

// changesFilter reports whether a message is about a chain or rule in the filter table of iptables. Any chain there
// may decide whether our accept rules are needed, and where.
func changesFilter(m netlink.Message) bool {
	switch m.Header.Type & 0xff {
	case unix.NFT_MSG_NEWCHAIN, unix.NFT_MSG_NEWRULE, unix.NFT_MSG_DELRULE:
		return string(bytes.TrimRight(attribute(m, 1), "\x00")) == "filter"
	}
	return false
}

// attribute returns an attribute of a message of nftables, whose first four bytes are a header of its own.
func attribute(m netlink.Message, want uint16) []byte {
	for b := m.Data[min(4, len(m.Data)):]; len(b) >= 4; {
		length, kind := int(binary.NativeEndian.Uint16(b)), binary.NativeEndian.Uint16(b[2:])&^unix.NLA_F_NESTED
		if length < 4 || length > len(b) {
			return nil
		}
		if kind == want {
			return b[4:length]
		}
		b = b[min((length+3)&^3, len(b)):]
	}
	return nil
}
