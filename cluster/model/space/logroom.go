package space

import "mars/internal/format/schema"

// This file tells how much room the members of a resource have for logs, and which size of a log follows from that.
// Logs are deleted as a whole, so each one has to be a small part of the smallest room.

// LogRoom describes the file system of the logs on one node. Amounts are in bytes.
type LogRoom struct {
	Free, Total    int64
	Logs           int64 // of all resources
	Resources      int
	Reserves       Reserves
	EmergencyLimit int64 // the highest one, in percent
	Low            bool  // a level is reached, or an emergency limit is near
}

// usable returns how much the logs can grow until fetch stops, or an emergency limit is reached.
func (m LogRoom) usable() int64 { return m.freeUntil(LevelFetch, m.EmergencyLimit) }

// freeUntil returns the space that is free until a level is reached, or an emergency limit if that is not 0.
func (m LogRoom) freeUntil(level int, emergencyLimit int64) int64 {
	if emergencyLimit > 0 {
		rest, all := m.Reserves.Rest(m.Free, m.Total)
		return max(0, rest-all/100*emergencyLimit)
	}
	stopping := m.Reserves
	clear(stopping[:level-1])
	rest, _ := stopping.Rest(m.Free, m.Total)
	return rest
}

// Spare returns how much the logs can grow until a resource with that emergency limit enters emergency mode.
func (m LogRoom) Spare(emergencyLimit int64) int64 {
	return m.freeUntil(LevelEmergency, emergencyLimit)
}

// Room returns what the node publishes after the measurement. Small changes keep the published value, because each new
// one wakes the resources of all members.
func (m LogRoom) Room(published schema.Room) schema.Room {
	bytes := min(m.Logs+m.usable(), m.Total)
	shortFrom := bytes / 2
	if published.Short {
		shortFrom = bytes / 8 * 3
	}
	room := schema.Room{Bytes: steady(published.Bytes, bytes), Total: steady(published.Total, m.Total)}
	if m.Low || m.Logs > shortFrom {
		room.Short = true
		room.Resources = m.Resources
	}
	return room
}

// steady returns the published amount unless the measured one differs from it by more than an eighth.
func steady(published, measured int64) int64 {
	if max(published-measured, measured-published) <= published/8 {
		return published
	}
	return measured
}

// LogRoomOf returns the room that a host has published.
func LogRoomOf(t schema.Reader, host string) (room schema.Room, known bool) {
	room = schema.LogRoom.Of(host).Get(t)
	return room, room.Total > 0
}

// LogsPerRoom is how many logs of the regular size fill a room.
const LogsPerRoom = 16

// LogSize returns the regular size of a log for a room. If other files fill the file system, a sixteenth of it still
// counts as room: otherwise a member that fetches nothing would cause countless logs.
func LogSize(room schema.Room) int64 {
	return max(room.Bytes, room.Total/16) / LogsPerRoom
}

// leastRoom is the room, in bytes, for a few of the smallest logs that a primary writes.
const leastRoom = 4 << 20

// HoldsRegularLogs reports whether a room suffices to follow a primary. It does not if other files fill the file system.
func HoldsRegularLogs(room schema.Room) bool {
	return room.Bytes >= max(leastRoom, LogsPerRoom*LogSize(room))
}

// ExceedsLogRoom reports whether a log of that size can be too large for a published room, which is exact to an eighth.
func ExceedsLogRoom(size int64, room schema.Room) bool { return size > room.Bytes-room.Bytes/8 }

// LogShare returns how much replayed log one resource may keep in a room that is short.
func LogShare(room schema.Room) int64 {
	return min(room.Bytes/4, room.Total/8/int64(max(1, room.Resources)))
}
