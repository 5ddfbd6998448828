package rpc

import "consul.internal/view"

// ViewSubscribe streams catalog updates from one datacenter. The agent sends the names it subscribes to, and the server replies
// with their current data followed by every change.
//
// Current agents use package push instead. An agent of release 0.2.0 falls back to this stream whenever any server closes a push
// connection without answering. Servers must therefore keep the stream for as long as they support 0.2.0.
var ViewSubscribe = StreamMethod[view.Ask, view.Event]{Name: "View.Follow"}
