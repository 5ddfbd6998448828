package rpc

import "consul.internal/view"

// ViewSubscribe streams catalog updates from one datacenter. The agent sends the names it subscribes
// to, and the server replies with their current data followed by every change. Current agents
// use package push instead; this stream and its name serve earlier releases.
var ViewSubscribe = StreamMethod[view.Ask, view.Event]{Name: "View.Follow"}
