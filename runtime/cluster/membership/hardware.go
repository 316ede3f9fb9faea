package membership

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// What a manager says if its disk may be a copy.
const (
	CopyWarning = "this manager was set up on other hardware; " +
		"if its disk is a copy, it shares the cluster's keys and secrets with the original"
	CopyRemedy = "warren stop, then warren recover --accept-hardware if the disk was moved, " +
		"or warren reset if it was copied; see warrenctl help install"
)

// Hardware is what identifies a machine and is not on its disk. Each part may be unknown.
type Hardware struct {
	Serial string   `json:"serial,omitempty"` // from the device tree
	UUID   string   `json:"uuid,omitempty"`   // from SMBIOS
	MACs   []string `json:"macs,omitempty"`   // that the maker gave to built-in network interfaces
}

// ReadHardware identifies this machine.
func ReadHardware() Hardware { return readHardware("/sys") }

func readHardware(sys string) Hardware {
	h := Hardware{
		Serial: readBoardID(filepath.Join(sys, "firmware/devicetree/base/serial-number")),
		UUID:   readBoardID(filepath.Join(sys, "class/dmi/id/product_uuid")),
	}
	links, _ := filepath.Glob(filepath.Join(sys, "class/net/*"))
	for _, link := range links {
		if mac := builtInMAC(link); mac != "" {
			h.MACs = append(h.MACs, mac)
		}
	}
	return h
}

func readAttribute(path string) string {
	text, _ := os.ReadFile(path) // few machines have all of them
	return strings.ToLower(strings.Trim(string(text), "\x00 \n"))
}

// readBoardID leaves out the default values that many cheap boards have in common.
func readBoardID(path string) string {
	id := readAttribute(path)
	if strings.Trim(id, "0f-") == "" || id == "03000200-0400-0500-0006-000700080009" {
		return ""
	}
	return id
}

// builtInMAC returns the address of a link, or "" if the link is virtual or on USB, or software chose the address.
func builtInMAC(link string) string {
	const permanent, locallyAdministered = "0", 0x02
	device, err := filepath.EvalSymlinks(filepath.Join(link, "device"))
	if err != nil || strings.Contains(device, "/usb") {
		return ""
	}
	if readAttribute(filepath.Join(link, "addr_assign_type")) != permanent {
		return ""
	}
	mac, err := net.ParseMAC(readAttribute(filepath.Join(link, "address")))
	if err != nil || mac[0]&locallyAdministered != 0 || slices.Max(mac) == 0 {
		return ""
	}
	return mac.String()
}

// differs reports whether there is evidence of two machines. A network interface in common refutes it: an update of
// the firmware may change the ID of a board.
func (h Hardware) differs(o Hardware) bool {
	switch {
	case slices.ContainsFunc(h.MACs, func(mac string) bool { return slices.Contains(o.MACs, mac) }):
		return false
	case h.Serial != "" && o.Serial != "":
		return h.Serial != o.Serial
	case h.UUID != "" && o.UUID != "":
		return h.UUID != o.UUID
	}
	return len(h.MACs) > 0 && len(o.MACs) > 0
}

// MayBeCopy reports whether this is a manager that was set up on another machine. The copy of a worker has no
// authority, and the managers notice it.
func (id *Identity) MayBeCopy(machine Hardware) bool {
	return !id.IsWorker() && id.Hardware.differs(machine)
}

// RecordHardware notes the machine that the node runs on, unless that would end a warning. It keeps what is not
// visible now, since a driver may load late.
func (id *Identity) RecordHardware(machine Hardware) {
	if id.MayBeCopy(machine) {
		return
	}
	known := id.Hardware
	if known.differs(machine) {
		known = Hardware{}
	}
	id.Hardware = Hardware{
		Serial: cmp.Or(machine.Serial, known.Serial),
		UUID:   cmp.Or(machine.UUID, known.UUID),
		MACs:   slices.Compact(slices.Sorted(slices.Values(slices.Concat(known.MACs, machine.MACs)))),
	}
}

func (r Recovery) acceptHardware() error {
	id, err := ReadIdentity(r.DataDir)
	if err != nil {
		return err
	}
	id.Hardware = ReadHardware()
	if err := id.Save(r.DataDir); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "node %s now belongs on this machine\n", id.Name)
	return nil
}
