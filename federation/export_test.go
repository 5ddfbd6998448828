package federation

// UseLastServer leaves the router as if all its servers had failed, and then a call to the last one had returned. It returns that
// server's ID.
func (r *Router) UseLastServer() string {
	set := r.ownServers()
	var last string
	for _, sv := range set.candidates() {
		last = sv.ID
		set.demote(last, true)
	}
	set.answered(last)
	return last
}
