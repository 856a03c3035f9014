package desired

import "mars/cluster/model/setting"

// Evidence returns the facts by which the key is judged. They are those of its row, except for the options of copies.
func (k *Key) Evidence() setting.Evidence {
	switch k {
	case Pool:
		return setting.ByPools
	case Spread:
		return setting.ByLabels
	case replaceAfter:
		return setting.ByLink
	}
	return setting.EvidenceOf(k.Link)
}
