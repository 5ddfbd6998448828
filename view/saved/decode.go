package saved

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"io"
	"slices"
)

// decoder reads the records of a file, and holds one part of it in memory at a time.
type decoder struct {
	codec   codec
	file    *io.SectionReader
	in      *bufio.Reader // reads file from offset
	offset  int64
	content []byte
	budget  int64 // bytes that may still be read; without a limit, a file with the magic at every position takes quadratic time

	damaged int // number of corrupt regions that were skipped
}

func (c codec) newDecoder(file io.ReaderAt, size int64) *decoder {
	d := &decoder{codec: c, file: io.NewSectionReader(file, 0, size), budget: 4 * size}
	d.in = bufio.NewReaderSize(d.file, int(min(size, 64<<10)))
	return d
}

// each calls visit for each record whose parts are all there and valid.
func (d *decoder) each(visit func(*body, extent)) {
	var record *body // lacks its last part
	size, broken := 0, false
	for d.offset < d.file.Size() && d.budget >= 0 {
		part, at := d.next()
		if part == nil && !broken {
			d.damaged++
		}
		broken = part == nil
		switch {
		case broken:
			record = nil
		case part.Part == 0:
			record, size = part, at.size
		case record != nil && part.Part == record.Part+1 && part.key() == record.key():
			record.Changes, record.Removed = append(record.Changes, part.Changes...), append(record.Removed, part.Removed...)
			record.Part, record.More = part.Part, part.More
			size += at.size
		default:
			record = nil
		}
		if record != nil && !record.More {
			record.Part = 0
			visit(record, extent{size, at.sum, at.former})
			record = nil
		}
	}
}

// next returns the part at d.offset, and moves behind it. If no valid part begins there, next returns nil and moves on by one byte.
func (d *decoder) next() (*body, extent) {
	head, err := d.in.Peek(recordHead)
	if err != nil {
		d.offset = d.file.Size()
		return nil, extent{}
	}
	magic := head[:len(recordMagic)]
	former := string(magic) == formerMagic
	length := [4]byte(head[len(recordMagic):])
	n := int64(binary.BigEndian.Uint32(length[:]))
	if (string(magic) != recordMagic && !former) || n > min(maxPart, d.file.Size()-d.offset-int64(recordHead)) {
		d.offset++
		_, _ = d.in.Discard(1) // the byte is buffered
		return nil, extent{}
	}
	at := extent{size: recordHead + int(n), sum: binary.BigEndian.Uint32(head[len(recordMagic)+4:])}
	d.budget -= n
	d.content = slices.Grow(d.content[:0], at.size)[:at.size]
	_, err = io.ReadFull(d.in, d.content)
	content, part := d.content[recordHead:], new(body)
	if err != nil || checksum(length[:], content) != at.sum || d.codec.dec.Unmarshal(content, part) != nil || !part.valid() {
		d.offset++
		d.in.Reset(io.NewSectionReader(d.file, d.offset, d.file.Size()-d.offset))
		return nil, extent{}
	}
	if former {
		at.former, part.Version = true, cmp.Or(part.Version, part.Position.Index) // 0.8.0 has summed these indexes in the proof of a full copy
	}
	d.offset += int64(at.size)
	return part, at
}
