// Package defaults sets the defaults of configurations.
package defaults

import "reflect"

// Fill returns given, with the values of standard in all fields that are zero. All fields of T must be exported.
func Fill[T any](given, standard T) T {
	v, s := reflect.ValueOf(&given).Elem(), reflect.ValueOf(standard)
	for i := range v.NumField() {
		if f := v.Field(i); f.IsZero() {
			f.Set(s.Field(i))
		}
	}
	return given
}
