package containerd

// SetEvictionOff replaces Config.EvictionOff, also for running tasks.
func (h *Host) SetEvictionOff(off bool) { h.short.SetOff(off) }
