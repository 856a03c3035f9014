package schema

import "mars/internal/format/schema/value"

// The settings of this file stay on their node. While such a link is broken, the value that marsd has published last stays
// in force.

// RetentionInForce returns the retention of a member, on its node.
func RetentionInForce(t Getter, r value.Resource, host string) RetentionPolicy {
	return unlessBroken(t, Retention.Of(r, host), func() RetentionPolicy { return Retained.Of(r, host).Get(t).Policy() })
}

// ProtectionInForce reports whether a member protects its past, on its node.
func ProtectionInForce(t Getter, r value.Resource, host string) bool {
	return unlessBroken(t, Protect.Of(r, host), func() bool { return Protected.Of(r, host).Get(t) })
}

// LocalSettingsInForce returns the text of the value in force for each of these links that is broken, by path.
func LocalSettingsInForce(t Getter, r value.Resource, host string) map[string]string {
	texts := map[string]string{}
	addIfBroken(texts, t, Retention.Of(r, host), RetentionInForce(t, r, host))
	addIfBroken(texts, t, Protect.Of(r, host), ProtectionInForce(t, r, host))
	return texts
}

func unlessBroken[T any](t Getter, link *Link[T], last func() T) T {
	if v := link.Parse(link.Text(t)); v.State != Broken {
		return v.V
	}
	return last()
}

func addIfBroken[T any](texts map[string]string, t Getter, link *Link[T], inForce T) {
	if link.Parse(link.Text(t)).State == Broken {
		_, texts[link.Path] = link.To(inForce)
	}
}
