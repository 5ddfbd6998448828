package hclconf

// Graft inserts f's value at path under n, creating objects as needed. If the existing and the new value are both lists, Graft
// concatenates them. If path has any other value already, Graft returns false.
func (n *Node) Graft(path []string, f Field) bool {
	name := path[0]
	at := n.Get(name)
	if len(path) == 1 {
		switch {
		case at == nil:
			f.Key = name
			n.Fields = append(n.Fields, f)
			return true
		case at.Kind == List && f.Value.Kind == List:
			at.Items = append(at.Items, f.Value.Items...)
			return true
		}
		return false
	}
	switch {
	case at == nil:
		at = &Node{Kind: Object, Range: f.KeyRange}
		n.Fields = append(n.Fields, Field{Key: name, KeyRange: f.KeyRange, Value: at})
	case at.Kind == List: // repeated block: use the one that has the next key, else the first
		for _, item := range at.Items {
			if item.Kind == Object && item.Get(path[1]) != nil {
				return item.Graft(path[1:], f)
			}
		}
		if len(at.Items) == 0 {
			return false
		}
		at = at.Items[0]
	}
	if at.Kind != Object {
		return false // the decoder will report the wrong type
	}
	return at.Graft(path[1:], f)
}
