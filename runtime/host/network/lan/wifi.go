package lan

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// checkNotWiFi returns an error for a Wi-Fi client. The kernel puts macvlan links on it, but its frames have no room
// for a second sender.
func checkNotWiFi(l netlink.Link) error {
	if !isWiFiClient(l) {
		return nil
	}
	return fmt.Errorf("the node's link %s is Wi-Fi, whose access point accepts only the card's own MAC; "+
		"use a wired parent, published ports or the host's network", l.Attrs().Name)
}

func isWiFiClient(l netlink.Link) bool {
	for _, entry := range []string{"phy80211", "wireless"} { // some drivers of vendors have only the latter
		if _, err := os.Lstat(filepath.Join("/sys/class/net", l.Attrs().Name, entry)); err == nil {
			return !carriesOtherMACs(wifiSettings(l))
		}
	}
	return false
}

// wifiSettings returns the nl80211 attributes of a link, or nil if its driver does not tell them.
func wifiSettings(l netlink.Link) []byte {
	family, err := netlink.GenlFamilyGet("nl80211")
	if err != nil {
		return nil
	}
	request := nl.NewNetlinkRequest(int(family.ID), 0)
	header := []byte{unix.NL80211_CMD_GET_INTERFACE, 0, 0, 0}
	index := nl.NewRtAttr(unix.NL80211_ATTR_IFINDEX, nl.Uint32Attr(uint32(l.Attrs().Index)))
	request.AddRawData(append(header, index.Serialize()...))
	replies, err := request.Execute(unix.NETLINK_GENERIC, 0)
	if err != nil || len(replies) == 0 {
		return nil
	}
	return replies[0][nl.SizeofGenlmsg:]
}

// carriesOtherMACs reports whether a card is an access point, a mesh point, or a client with four addresses (WDS).
func carriesOtherMACs(settings []byte) bool {
	attrs, _ := nl.ParseRouteAttrAsMap(settings) // a card that tells nothing counts as a client
	if mode := attrs[unix.NL80211_ATTR_IFTYPE].Value; len(mode) == 4 {
		switch nl.NativeEndian().Uint32(mode) {
		case unix.NL80211_IFTYPE_AP, unix.NL80211_IFTYPE_AP_VLAN, unix.NL80211_IFTYPE_P2P_GO, unix.NL80211_IFTYPE_MESH_POINT:
			return true
		}
	}
	fourAddresses := attrs[unix.NL80211_ATTR_4ADDR].Value
	return len(fourAddresses) > 0 && fourAddresses[0] != 0
}
