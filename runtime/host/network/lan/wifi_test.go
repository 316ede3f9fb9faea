package lan

import (
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

func TestWiFiModes(t *testing.T) {
	for name, c := range map[string]struct {
		mode          uint32
		fourAddresses uint8
		want          bool
	}{
		"client":       {unix.NL80211_IFTYPE_STATION, 0, false},
		"ad hoc":       {unix.NL80211_IFTYPE_ADHOC, 0, false},
		"WDS client":   {unix.NL80211_IFTYPE_STATION, 1, true},
		"access point": {unix.NL80211_IFTYPE_AP, 0, true},
	} {
		settings := append(nl.NewRtAttr(unix.NL80211_ATTR_IFTYPE, nl.Uint32Attr(c.mode)).Serialize(),
			nl.NewRtAttr(unix.NL80211_ATTR_4ADDR, nl.Uint8Attr(c.fourAddresses)).Serialize()...)
		if got := carriesOtherMACs(settings); got != c.want {
			t.Errorf("%s carries other MACs: %v, want %v", name, got, c.want)
		}
	}
}
