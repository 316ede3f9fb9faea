package gauge

import "testing"

func TestLockProgram(t *testing.T) {
	locked := func() int64 { return field(read("/proc/self/status"), "\nVmLck:") }
	p := OwnProgram()
	if len(p) == 0 {
		t.Fatal("the program is mapped nowhere")
	}
	p = p[:1]
	p[0].end = p[0].start + 1 // any user may lock a page
	if p.Lock(); locked() == 0 {
		t.Error("Lock has locked nothing")
	}
	if p.Unlock(); locked() != 0 {
		t.Errorf("%d KiB stay locked", locked())
	}
}
