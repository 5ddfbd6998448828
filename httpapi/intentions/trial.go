package intentions

import (
	"fmt"
	"net/http"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/model/intention"
)

type trialBody struct{ For string }

// trial starts (PUT) or ends (DELETE) a trial period for the destination service in the path. During a trial, denied connections
// are logged but let through. The body of a PUT gives the duration.
func (a handlers) trial(_ http.ResponseWriter, r *http.Request) (any, error) {
	peer, name, err := intention.ParseName(r.PathValue("item"))
	if err != nil || peer != "" {
		return nil, edge.BadRequest("The path must end in the name of the destination, without a peer")
	}
	i := intention.Intention{DestinationName: name}
	var trial intention.Trial
	if r.Method == http.MethodPut {
		var in trialBody
		if err := edge.Decode(r, &in); err != nil {
			return nil, err
		}
		length, err := time.ParseDuration(in.For)
		if err != nil || length < time.Second || length > intention.MaxTrial {
			return nil, edge.BadRequest(fmt.Sprintf("A trial cannot last %.64q: give a duration from 1s to %.0fh",
				in.For, intention.MaxTrial.Hours()))
		}
		trial.Until = time.Now().Add(length).Round(time.Second).UTC()
		i.Meta = map[string]string{intention.TrialKey: trial.String()}
	}
	_, err = a.apply(r, intention.SetTrial, i)
	if r.Method == http.MethodDelete {
		return true, err
	}
	return trial, err
}
