//go:build linux

package rig

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
)

// wrapperSpace is the number of bytes that clockWrapper gets of the padding at the end of the vDSO.
const wrapperSpace = 32

// ErrNoClock reports that ShiftClock cannot work on this machine.
var ErrNoClock = errors.New("rig: the clock of a process cannot be shifted here")

// ShiftClock makes the wall clock of a running Go program differ from the machine's by whole seconds, until the next call or
// the end of the process. Its monotonic clock stays, as it does when an operator or NTP steps a clock.
//
// Go ignores LD_PRELOAD, and a time namespace cannot move the wall clock. Go reads the time through a pointer to the vDSO's
// clock_gettime. ShiftClock writes a wrapper into the process's private copy of the vDSO, and redirects that pointer.
func (p *Process) ShiftClock(by time.Duration) error {
	if runtime.GOARCH != "amd64" {
		return fmt.Errorf("%w: it needs amd64", ErrNoClock)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reaped {
		return fmt.Errorf("rig: could not shift the clock of %s: it has ended", p)
	}
	proc := fmt.Sprintf("/proc/%d/", p.Pid())
	mem, err := os.OpenFile(proc+"mem", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer mem.Close()
	original, end, err := findClock(proc+"maps", mem)
	if err != nil {
		return fmt.Errorf("rig: could not find the clock of %s: %w", p, err)
	}
	wrapper := end - wrapperSpace
	if _, err := mem.WriteAt(clockWrapper(int32(original-wrapper), int32(by/time.Second)), wrapper); err != nil {
		return fmt.Errorf("%w: %w", ErrNoClock, err)
	}
	return redirect(proc+"exe", mem, original, wrapper)
}

// clockWrapper returns the code of a clock_gettime that adds seconds to CLOCK_REALTIME. original is the distance from the
// start of this code to the real function.
func clockWrapper(original, seconds int32) []byte {
	word := func(n int32) []byte { return binary.LittleEndian.AppendUint32(nil, uint32(n)) }
	return slices.Concat(
		[]byte{0x85, 0xff},                   // test edi, edi: CLOCK_REALTIME is 0
		[]byte{0x0f, 0x85}, word(original-8), // jnz original
		[]byte{0x56},                    // push rsi
		[]byte{0xe8}, word(original-14), // call original
		[]byte{0x5e, 0x66, 0x90},                // pop rsi; nop, which aligns seconds
		[]byte{0x48, 0x81, 0x06}, word(seconds), // add qword [rsi], seconds
		[]byte{0xc3}, // ret
	)
}

// findClock returns the address of clock_gettime in the vDSO of a process, and the end of the vDSO.
func findClock(maps string, mem *os.File) (function, end int64, err error) {
	text, err := os.ReadFile(maps)
	if err != nil {
		return 0, 0, err
	}
	before, _, _ := strings.Cut(string(text), "[vdso]")
	var start int64
	if _, err := fmt.Sscanf(before[strings.LastIndexByte(before, '\n')+1:], "%x-%x", &start, &end); err != nil {
		return 0, 0, fmt.Errorf("%w: no vDSO: %w", ErrNoClock, err)
	}
	vdso, err := elf.NewFile(io.NewSectionReader(mem, start, end-start))
	if err != nil {
		return 0, 0, err
	}
	var headers elf.Header64 // the section headers are the last part of the image
	if err := binary.Read(io.NewSectionReader(mem, start, end-start), binary.LittleEndian, &headers); err != nil {
		return 0, 0, err
	}
	if size := int64(headers.Shoff) + int64(headers.Shnum*headers.Shentsize); start+size > end-wrapperSpace {
		return 0, 0, fmt.Errorf("%w: the vDSO has no room", ErrNoClock)
	}
	symbols, err := vdso.DynamicSymbols()
	for _, s := range symbols {
		if s.Name == "__vdso_clock_gettime" {
			return start + int64(s.Value), end, nil
		}
	}
	return 0, 0, errors.Join(errors.New("the vDSO has no clock_gettime"), err)
}

// redirect replaces the Go runtime's pointer to the function from. It searches by value, because the binary has no symbols.
func redirect(exe string, mem *os.File, from, to int64) error {
	program, err := elf.Open(exe)
	if err != nil {
		return err
	}
	defer program.Close()
	section := program.Section(".noptrbss")
	if section == nil {
		return fmt.Errorf("rig: %s is no Go program", exe)
	}
	variables := make([]byte, section.Size)
	if _, err := mem.ReadAt(variables, int64(section.Addr)); err != nil {
		return err
	}
	pointer := func(address int64) []byte { return binary.LittleEndian.AppendUint64(nil, uint64(address)) }
	at := max(bytes.Index(variables, pointer(from)), bytes.Index(variables, pointer(to)))
	if at < 0 {
		return fmt.Errorf("rig: %s has no pointer to clock_gettime", exe)
	}
	_, err = mem.WriteAt(pointer(to), int64(section.Addr)+int64(at))
	return err
}
