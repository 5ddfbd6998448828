package backend

import (
	"cmp"
	"time"

	"consul.internal/model/promotion"
)

// ConfiguredPrimary returns the primary datacenter set in this server's configuration, ignoring promotions.
func (s *Backend) ConfiguredPrimary() string {
	return cmp.Or(s.Config.PrimaryDatacenter, s.Config.Datacenter)
}

// PromotionRecord returns the stored record of promotions, or nil.
func (s *Backend) PromotionRecord() *promotion.Record { return s.Store.State().Promotion(nil) }

// PromotionsInForce returns the promotions that override the configured primary datacenter, or nil if the configuration applies.
func (s *Backend) PromotionsInForce() promotion.History {
	return s.PromotionRecord().InForce(s.ConfiguredPrimary())
}

// Primary returns the datacenter that stores ACLs, config entries and DNS zones. A promotion changes it.
func (s *Backend) Primary() string {
	return cmp.Or(s.PromotionsInForce().Last().Datacenter, s.ConfiguredPrimary())
}

func (s *Backend) IsPrimary() bool { return s.Primary() == s.Config.Datacenter }

// PrimaryTimeout bounds a token lookup in the primary datacenter. It is shorter than most client timeouts, and grows with the
// distance; see rpc.WithTimeout.
const PrimaryTimeout = 2 * time.Second
