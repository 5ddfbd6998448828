package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const (
	// leaseEvery is the interval between renewals of the Lease. A standby replica tries to acquire the Lease at up to 2.2 times
	// this interval. leaseTimeout bounds one request.
	leaseEvery, leaseTimeout = time.Second, 4 * time.Second
	// renewDeadline is how long the active replica retries a failed renewal. leaseDuration is how long standby replicas wait for a
	// renewal before they take over.
	renewDeadline, leaseDuration = 10 * time.Second, 15 * time.Second
)

// lease implements resourcelock.Interface for client-go's leader election. The library's LeaseLock needs the RBAC verb "update",
// but the manifest grants only "patch". A lease is not safe for concurrent use.
type lease struct {
	kube     *rest.RESTClient
	name     objectName
	identity string
	observe  func(holder string, err error) // is called after each request, with the last known holder

	last              leaseObject
	readErr, writeErr error
}

type leaseObject struct {
	Metadata struct {
		ResourceVersion string `json:"resourceVersion"`
	} `json:"metadata"`
	Spec struct {
		Holder   string           `json:"holderIdentity"`
		Duration int              `json:"leaseDurationSeconds"`
		Renewed  metav1.MicroTime `json:"renewTime"`
	} `json:"spec"`
}

// Get implements resourcelock.Interface. The election counts the Lease as renewed whenever the returned bytes change.
func (l *lease) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	if err := l.send(ctx, l.kube.Get(), &l.readErr); err != nil {
		return nil, nil, err
	}
	spec := l.last.Spec
	record := &resourcelock.LeaderElectionRecord{HolderIdentity: spec.Holder, LeaseDurationSeconds: spec.Duration}
	return record, []byte("version " + l.last.Metadata.ResourceVersion), nil
}

// Update implements resourcelock.Interface. It fails if the Lease has changed since l last read or wrote it.
func (l *lease) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	o := l.last
	o.Spec.Holder, o.Spec.Duration, o.Spec.Renewed = record.HolderIdentity, int(leaseDuration.Seconds()), metav1.NowMicro()
	patch, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return l.send(ctx, l.kube.Patch(types.MergePatchType).Body(patch), &l.writeErr)
}

// send performs a request for the Lease and stores the error in *failure. A successful read does not prove that writing is
// permitted, so l.writeErr stays set until a write succeeds or the Lease changes.
func (l *lease) send(ctx context.Context, r *rest.Request, failure *error) error {
	limited, cancel := context.WithTimeout(ctx, leaseTimeout)
	defer cancel()
	var o leaseObject
	err := fetch(limited, r.AbsPath("/apis/coordination.k8s.io/v1/namespaces", l.name.namespace, "leases", l.name.name).MaxRetries(0), &o)
	if (ctx.Err() != nil && err != nil) || apierrors.IsConflict(err) {
		return err // the election has ended, or another replica wrote first
	}
	if *failure = err; err == nil {
		if o.Metadata != l.last.Metadata {
			l.writeErr = nil
		}
		l.last, l.readErr = o, nil
	}
	l.observe(l.last.Spec.Holder, cmp.Or(l.readErr, l.writeErr))
	return err
}

// release clears the Lease's holder, so that another replica can take over immediately. client-go's ReleaseOnCancel is not used,
// because it would not wait for this replica to stop writing to the catalog.
func (l lease) release(ctx context.Context) error {
	l.observe = func(string, error) {}
	record, _, err := l.Get(ctx)
	if err != nil || record.HolderIdentity != l.identity {
		return err
	}
	return l.Update(ctx, resourcelock.LeaderElectionRecord{})
}

func (*lease) Create(context.Context, resourcelock.LeaderElectionRecord) error {
	return errors.New("only the manifest creates the Lease")
}

func (*lease) RecordEvent(string) {}

func (l *lease) Identity() string { return l.identity }

func (l *lease) Describe() string { return l.name.String() }
