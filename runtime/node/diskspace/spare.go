package diskspace

// Spare returns how many bytes the disk of the data directory can take and still count as having room. It is negative if that is exceeded.
func (m *Monitor) Spare() int64 { return free(m.Dir) - 2*minFree }
