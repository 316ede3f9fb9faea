package enrollment

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"warren.io/warren/runtime/internal/osfile"
)

// genericSerials are what makers leave in the firmware in place of a serial number.
var genericSerials = []string{
	"to be filled by o.e.m.", "default string", "system serial number", "chassis serial number",
	"base board serial number", "not specified", "not applicable", "none", "n/a", "unknown", "0123456789", "123456789",
	"serial",
}

// readSerial returns the serial number that is most likely printed on the machine, or "".
func readSerial(sys string) string {
	for _, name := range []string{
		"class/dmi/id/product_serial", "class/dmi/id/chassis_serial", "class/dmi/id/board_serial",
		"firmware/devicetree/base/serial-number",
	} {
		data, _ := os.ReadFile(filepath.Join(sys, name)) // few machines have all of them
		serial := plainText(string(data))
		if strings.Trim(serial, "0fF-. ") != "" && !slices.Contains(genericSerials, strings.ToLower(serial)) {
			return serial
		}
	}
	return ""
}

// plainText keeps what a relay accepts, and a terminal shows as it is.
func plainText(text string) string {
	const maxLength = 64
	text = strings.TrimSpace(strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return -1
		}
		return r
	}, text))
	return text[:min(len(text), maxLength)]
}

// readMACs returns the addresses of the network cards, or in a container those of its virtual links.
func readMACs() []string {
	const maxMACs, ethernetSize = 4, 6
	var cards, virtual []string
	links, _ := net.Interfaces() // without them, the box still has its code
	for _, link := range links {
		switch {
		case len(link.HardwareAddr) != ethernetSize:
		case osfile.Exists(filepath.Join("/sys/class/net", link.Name, "device")):
			cards = append(cards, link.HardwareAddr.String())
		default:
			virtual = append(virtual, link.HardwareAddr.String())
		}
	}
	if len(cards) == 0 {
		cards = virtual
	}
	return cards[:min(len(cards), maxMACs)]
}

// issueFile is in the run directory. A link in /etc/issue.d shows it above the login prompt.
const issueFile = "issue"

// showOnScreen replaces the text above the login prompt. The log has it, too, so failures do not matter.
func showOnScreen(runDir, text string) {
	if text != "" {
		text = "Warren: " + strings.ReplaceAll(text, `\`, `\\`) + "\n\n" // agetty expands backslashes
	}
	path := filepath.Join(runDir, issueFile)
	_ = os.WriteFile(path, []byte(text), 0o644)
	if target, _ := filepath.EvalSymlinks("/etc/issue.d/warren.issue"); target == path {
		now := time.Now()
		_ = os.Chtimes("/run/agetty.reload", now, now) // as agetty --reload does
	}
}
