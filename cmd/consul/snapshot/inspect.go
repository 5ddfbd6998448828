package snapshot

import (
	"bufio"
	"encoding/json"
	"errors"
	"os"
	"strconv"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/internal/snapfile"
	"consul.internal/model/capability"
	"consul.internal/model/dnszone"
)

func snapshotInspectCommand(a *command.App) *command.Command {
	c := a.New("consul snapshot inspect [options] FILE", "Shows a summary of a snapshot",
		`Verifies a snapshot and shows its index and how many records of each type it has.
FILE may also be the state.bin of an unpacked snapshot, with meta.json beside it.`)
	details := c.Flags.Bool("kvdetails", false, "Also show the size of keys.")
	depth := c.Flags.Int("kvdepth", 2, "With -kvdetails: group keys by this many parts of their names, separated by slashes.")
	prefix := c.Flags.String("kvfilter", "", "With -kvdetails: only keys with this prefix.")
	c.Requires("kvdepth", "kvdetails")
	c.Requires("kvfilter", "kvdetails")
	format := c.Flags.String("format", "pretty", "Output format: pretty or json.")
	c.Do = func(args []string) error {
		file, err := command.FileArgument(args)
		if err != nil {
			return err
		}
		if f := strings.ToLower(*format); f != "pretty" && f != "json" {
			return command.Failure("Unknown format: %s", *format)
		}
		f, err := os.Open(file)
		if err != nil {
			return command.Failure("Error opening snapshot file: %s", err)
		}
		defer func() { _ = f.Close() }() // opened read-only
		var keys *snapfile.Keys
		if *details {
			keys = &snapfile.Keys{Depth: *depth, Prefix: *prefix}
		}
		found := needs{}
		in, err := snapfile.Inspect(f, keys, found.add)
		if err != nil {
			return command.Failure("Error reading snapshot: %s", err)
		}
		oldest := found.oldest(capability.Level(in.Level))
		if strings.EqualFold(*format, "json") {
			return c.JSON(struct {
				*snapfile.Inspection
				OldestRelease oldestRelease
			}{in, oldest}, "   ")
		}
		printInspection(c, in, *details)
		c.Fail("\n%s", oldest) // scripts parse standard output
		return nil
	}
	return c
}

func snapshotDecodeCommand(a *command.App) *command.Command {
	c := a.New("consul snapshot decode FILE", "Prints all records of a snapshot",
		`Verifies a snapshot and prints one JSON object per line: first its metadata, then
every record with its type. The output contains secrets.`)
	c.Do = func(args []string) error {
		file, err := command.FileArgument(args)
		if err != nil {
			return err
		}
		f, err := os.Open(file)
		if err != nil {
			return command.Failure("Error opening snapshot file: %s", err)
		}
		defer func() { _ = f.Close() }() // opened read-only
		c.ProtectOutput()
		out := bufio.NewWriter(c.Out)
		enc := json.NewEncoder(c.Records(out))
		readers := map[string]func(snapfile.Record) (any, error){snapfile.TableZones: decodeZone}
		err = snapfile.Decode(f, readers, func(kind string, data any) error {
			return enc.Encode(map[string]any{"Type": kind, "Data": data})
		})
		if err = errors.Join(err, out.Flush()); err != nil {
			return command.Failure("Error decoding snapshot: %s", err)
		}
		return nil
	}
	return c
}

// decodeZone converts a snapshot record with part of a DNS zone from DNS wire format to the format of the HTTP API.
func decodeZone(rec snapfile.Record) (any, error) {
	p, err := clustercopy.ZonePart(rec)
	if err != nil {
		return nil, err
	}
	l := dnszone.Listing{Zone: dnszone.Info{Head: p.Head}.Description()}
	for _, s := range p.Sets {
		l.Records, l.Zone.Records = append(l.Records, p.Head.Record(s)), l.Zone.Records+len(s.Data)
	}
	return l, nil
}

func printInspection(c *command.Command, in *snapfile.Inspection, details bool) {
	c.Table([][]string{
		{" ID", in.Meta.ID}, {" Size", strconv.FormatInt(in.Meta.Size, 10)}, {" Index", strconv.FormatUint(in.Meta.Index, 10)},
		{" Term", strconv.FormatUint(in.Meta.Term, 10)}, {" Version", strconv.Itoa(in.Meta.Version)},
	})
	c.Say("")
	tallyTable(c, "Type", in.Stats, in.TotalSize)
	if details {
		c.Say("")
		tallyTable(c, "Key Name", in.StatsKV, in.TotalSizeKV)
	}
}

func tallyTable(c *command.Command, head string, list []snapfile.Tally, total int) {
	rule := []string{" ----", "----", "----"}
	rows := [][]string{{" " + head, "Count", "Size"}, rule}
	for _, x := range list {
		rows = append(rows, []string{" " + x.Name, strconv.Itoa(x.Count), command.ByteSize(x.Sum)})
	}
	c.Table(append(rows, rule, []string{" Total", "", command.ByteSize(total)}))
}
