package fake

import "iter"

// Mounted returns the data that a process sees in each volume that it may write, by the volume's name.
func (m *Machine) Mounted(task string) map[string]int64 {
	all := map[string]int64{}
	for _, v := range m.containers[task].volumes {
		if v.writes && v.dir != nil {
			all[v.Name] = v.dir.data
		}
	}
	return all
}

// Commit has one process write to all of its volumes at one instant, as a database does in a transaction.
func (m *Machine) Commit(task string, write func(found int64) int64) {
	for _, v := range m.containers[task].volumes {
		if v.writes && v.dir != nil {
			v.dir.data = write(v.dir.data)
		}
	}
}

// Copies returns the data of every directory on the disk: of volumes, standbys, snapshots and kept data.
func (s *disks) Copies() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for _, d := range s.dirs {
			if !yield(d.data) {
				return
			}
		}
	}
}
