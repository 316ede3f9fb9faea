package custody

import v1 "warren.io/warren/apis/v1"

// What earlier releases have left among the volumes. No migration rewrites it, since its disk or pool may come late.

// PartialSuffix ends the name of what releases up to 0.2.6 have left of data that had to make room.
const PartialSuffix = "-partial"

// hasAdopted reports whether the data was adopted from an ID. Release 0.2 left the mark of such data as it was.
func (m Mark) hasAdopted(id string) bool { return m.Adopted == id || v1.DataID(m.Volume, m.UID) == id }

// hasCopyHalfAdopted reports whether a copy without a label only lacks its rename. Release 0.2.5 removed the label
// between the mark and the rename.
func (h Holding) hasCopyHalfAdopted() bool { return h.Copy.HasMark }
