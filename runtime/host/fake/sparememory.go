package fake

import "warren.io/warren/runtime/host/machine/shortage"

// SpareMemory returns the bytes that tasks can take without causing a shortage.
func (m *Machine) SpareMemory() (bytes int64, known bool) {
	return shortage.SpareMemory(m.memoryLevel())
}

// UsedMemory returns the bytes that the end of a container would free.
func (m *Machine) UsedMemory(container string) int64 {
	if b := m.containers[container]; b != nil && b.PID != 0 {
		return b.memory
	}
	return 0
}
