package rpc

// ViewSubscribe is the stream over which agents of releases 0.1.0 and 0.2.0 subscribe to catalog updates. Servers only refuse it
// with the advice to upgrade. Supported releases subscribe with package push.
var ViewSubscribe = StreamMethod[Empty, Empty]{Name: "View.Follow"}
