package intention

import (
	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/model/intention"
	"consul.internal/model/preview"
	"github.com/hashicorp/consul/api"
)

// previewCreation is the dry run of "intention create". It compares each intention with the stored ones.
func previewCreation(c *command.Command, gate *dryrun.Gate, client *api.Client, all []*api.Intention, replace bool) error {
	for _, i := range all {
		change := &preview.Intention{Op: intention.Create}
		if replace {
			old, _, err := client.Connect().IntentionGetExact(i.SourceString(), i.DestinationString(), c.Query())
			if err != nil {
				return command.Failure("Error reading intention %q: %s", i, err)
			}
			if old != nil {
				change.Op, i.ID = intention.UpdateByID, old.ID
			}
		}
		if err := dryrun.Convert(i, &change.Intention); err != nil {
			return err
		}
		if _, err := gate.Preview(client.Raw(), c.Write(), preview.Change{Intention: change}); err != nil {
			return err
		}
	}
	return gate.End()
}

// previewDeletion is the dry run of "intention delete".
func previewDeletion(gate *dryrun.Gate, client *api.Client, args []string) error {
	change := &preview.Intention{Op: intention.DeleteByID, Intention: intention.Intention{ID: args[0]}}
	if len(args) == 2 {
		names, err := serviceNames(args)
		if err != nil {
			return command.Failure("Error: %s", err)
		}
		change.Op, change.Intention = intention.Delete, intention.Intention{SourceName: names[0], DestinationName: names[1]}
	}
	_, err := gate.Check(client.Raw(), preview.Change{Intention: change})
	return err
}
