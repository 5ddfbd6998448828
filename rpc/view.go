package rpc

import "consul.internal/view"

// ViewSubscribe streams catalog updates from one datacenter. The agent sends the names it subscribes
// to, and the server replies with their current data followed by every change. Current agents
// use package push instead. Release 0.2.0 falls back to this stream whenever a server of any release
// closes a connection for push without an answer, so servers keep it for as long as they support 0.2.0.
var ViewSubscribe = StreamMethod[view.Ask, view.Event]{Name: "View.Follow"}
