package rpc

import "consul.internal/model/condition"

// HealthSingleTags counts the instances with tags that only one instance should have. It does not block.
var HealthSingleTags = Method[SingleTagsRequest, SingleTagsReply]{Name: "Health.SingleTags", Idempotent: true}

type SingleTagsRequest struct{ ReadOptions }

type SingleTagsReply struct {
	ReadMeta
	Report condition.SingleTags
}
