package zonefile

import (
	"fmt"
	"strings"

	"consul.internal/model/dnszone"
)

// Format is a kind of file.
type Format string

const (
	Zone  Format = "zone"
	Hosts Format = "hosts"
)

// rawFormat begins the binary files in which a BIND secondary keeps its zones.
const rawFormat = "\x00\x00\x00\x02"

// MaxText limits the bytes of a zone file, including the text from $INCLUDE and $GENERATE. It is enough for the largest allowed
// zone.
const MaxText = 256 << 20

// Source is a file to read. Texts are in UTF-8.
type Source struct {
	Name   string
	Text   string
	Format Format // "" detects the format from the first entry
	// Include returns the text of a file that $INCLUDE names.
	Include func(path string) (string, error)
}

// Place is a line of a file.
type Place struct {
	File string
	Line int
}

func (p Place) String() string { return fmt.Sprintf("%s, line %d", p.File, p.Line) }

// Entry is a record set with the file position of its first record. For types that allow only one record, such as CNAME, Place is
// the position of the last record.
type Entry struct {
	dnszone.Set
	Place   Place
	KeepTTL bool // the file gives no TTL
}

// File is the parsed content of a file and of the files that it includes.
type File struct {
	Zone    string
	Format  Format
	Entries []*Entry
	Signed  bool // the file has signatures, which are skipped

	byKey    map[dnszone.Key]*Entry
	records  int
	bytes    int // the Size of the entries
	warnings []*warning
}

// warning holds the first warning with a given format string, and counts the later ones.
type warning struct {
	format, text string
	more         int
}

// Read parses src for the given zone, whose name must be canonical. An error names the file and the line.
func Read(zone string, src Source) (*File, error) {
	f := &File{Zone: zone, Format: src.Format, byKey: map[dnszone.Key]*Entry{}}
	if strings.HasPrefix(src.Text, rawFormat) {
		return f, fmt.Errorf(`%s is in BIND's raw format: convert it with "named-compilezone -f raw -F text -o FILE %s %[1]s"`,
			src.Name, dnszone.Display(zone))
	}
	if at := strings.IndexByte(src.Text, 0); at >= 0 {
		line := 1 + strings.Count(src.Text[:at], "\n")
		return f, fmt.Errorf("%s: the file has a NUL character: save it as text in UTF-8", Place{src.Name, line})
	}
	if f.Format == "" {
		f.Format = formatOf(src.Text)
	}
	var err error
	if f.Format == Hosts {
		err = f.readHosts(src.Name, src.Text)
	} else {
		p := &parser{File: f, include: src.Include}
		if err = p.read(src.Name, src.Text, scope{origin: zone}); err == nil {
			p.checkTargets()
		}
	}
	if err == nil && len(f.Entries) == 0 {
		err = fmt.Errorf("%s has no record for DNS zone %s: check the names of both", src.Name, dnszone.Display(zone))
	}
	return f, err
}

// Warnings returns one line for each kind of thing that was skipped or changed.
func (f *File) Warnings() (lines []string) {
	for _, w := range f.warnings {
		if lines = append(lines, w.text); w.more > 0 {
			lines[len(lines)-1] += fmt.Sprintf(" (and %d more like this)", w.more)
		}
	}
	return lines
}

func (f *File) warn(at Place, format string, args ...any) {
	for _, w := range f.warnings {
		if w.format == format {
			w.more++
			return
		}
	}
	f.warnings = append(f.warnings, &warning{format: format, text: at.String() + ": " + fmt.Sprintf(format, args...)})
}

// add adds an entry with one record.
func (f *File) add(e *Entry) error {
	if f.records++; f.records > dnszone.MaxRecords { // a rough bound; Compare checks the exact limit, ignoring duplicates
		return fmt.Errorf("the limit on records in one DNS zone is %d", dnszone.MaxZoneRecords)
	}
	first := f.byKey[e.Key()]
	if f.bytes += e.Size(); first != nil {
		f.bytes -= len(e.Name) + len(e.Datacenter)
	}
	if f.bytes > dnszone.MaxBytes+dnszone.MaxSetBytes { // a transfer has its SOA record twice
		return fmt.Errorf("the limit on bytes in all DNS zones is %d, and the records up to here already need more", dnszone.MaxBytes)
	}
	if first == nil {
		f.byKey[e.Key()], f.Entries = e, append(f.Entries, e)
		return nil
	}
	if first.TTL != e.TTL && !first.KeepTTL && e.Type != dnszone.ALIAS {
		f.warn(e.Place, "%s keeps the TTL of its first record, %d, because one name and type have one TTL", e.Key(), first.TTL)
	}
	if first.Data = append(first.Data, e.Data...); e.Type.Single() {
		first.Place = e.Place
	}
	return nil
}

// Locate returns the file position of the set that an error message names. message is the text of a *dnszone.SetError, because a
// server's error arrives only as text. SetError itself formats the prefix that Locate looks for, so any wording works.
func (f *File) Locate(message string) (Place, bool) {
	for _, e := range f.Entries {
		if strings.HasPrefix(message, (&dnszone.SetError{Key: e.Key()}).Error()) {
			return e.Place, true
		}
	}
	return Place{}, false
}
