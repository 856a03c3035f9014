package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"mars/internal/testkit/crashfs"
)

// story is a schedule that once led to a fault, independent of newSchedule. Its variants move the events by up to 100
// ms, so that it still meets the fault when the timing of the product changes.
type story struct {
	about  string
	in     schedule // without events; the seed is the one that found the fault
	events []happens
}

// happens is an event; times are in milliseconds. Without arg each variant draws one.
type happens struct {
	at, lasts time.Duration
	kind      kind
	node, to  int
	arg       uint64
}

// Seeds from storySeeds on are stories: variant v of story i is seed (i+1)*storySeeds + v. Variant 0 has the recorded times.
const storySeeds = 1_000_000_000

// storyOf returns the schedule of a seed that belongs to a story.
func storyOf(seed uint64) (*schedule, bool) {
	i, variant := seed/storySeeds, seed%storySeeds
	if i == 0 || i > uint64(len(stories)) {
		return nil, false
	}
	st := stories[i-1]
	r := rand.New(rand.NewPCG(seed, 0x73746f72))
	s := st.in
	s.seed += variant
	for _, h := range st.events {
		s.events = append(s.events, h.event(r, variant))
	}
	return &s, true
}

// event returns the event of a variant.
func (h happens) event(r *rand.Rand, variant uint64) event {
	e := event{at: h.at * time.Millisecond, lasts: h.lasts * time.Millisecond, kind: h.kind, node: h.node, to: h.to, arg: h.arg}
	if variant > 0 {
		e.at += time.Duration(r.IntN(100)) * time.Millisecond
	}
	if e.arg == 0 {
		e.arg = r.Uint64()
	}
	return e
}

// storySeed returns the seed of variant v of a story.
func storySeed(about string, v uint64) uint64 {
	for i, st := range stories {
		if st.about == about {
			return uint64(i+1)*storySeeds + v
		}
	}
	for i, st := range roundStories {
		if st.about == about {
			return roundStorySeeds + uint64(i)*roundVariants + v
		}
	}
	panic(fmt.Sprintf("no story about %q", about))
}

// toAndFro is a story that random schedules do not find.
const toAndFro = "c is copied from a in part; b becomes primary by force without the last writes of a; a is synced from b and becomes primary again; the sync of c continues"

// Stories about machines and disks, which also detect mutants.
const (
	rebuiltPrimary  = "a primary is installed again, and no other member has all that it had published"
	restoredPrimary = "a primary is restored from a snapshot"
	restoredBehind  = "a primary is restored from a snapshot, and another member has a part of what is missing"
	clonedPrimary   = "a clone of the primary is switched on"
	exchangedDisk   = "the disk of the primary is exchanged"
	returnedTree    = "an old tree brings a membership back"
	slowClock       = "a primary starts with a clock that is 20 years slow"
)

var stories = []story{
	{toAndFro, schedule{seed: 1000000000, nodes: 3, members: 2, syncRate: 16, disk: size, clocks: make([]time.Duration, 3), length: 12 * time.Second}, []happens{
		{at: 300, kind: leaveJoin, node: 2},
		{at: 900, lasts: 10400, kind: pauseFetch, node: 2},
		{at: 1100, lasts: 3000, kind: pauseFetch, node: 1},
		{at: 3200, lasts: 8200, kind: pauseSync, node: 2},
		{at: 3500, kind: byFailover, node: 1},
		{at: 3900, lasts: 100, kind: restart, node: 0},
		{at: 5000, kind: invalidate, node: 0},
		{at: 10000, kind: byFailover, node: 0},
	}},
	{"a node dies twice while it writes in emergency mode", schedule{seed: 16, nodes: 2, members: 2, disk: size + growth, clocks: []time.Duration{0, 256 * time.Millisecond}, length: 5441 * time.Millisecond}, []happens{
		{237, 123, grow, 0, 1, 17909346212308035829},
		{400, 420, cut, 0, 1, 15475253669210197491},
		{970, 2354, full, 0, 1, 2313},
		{1699, 860, invalidate, 1, 0, 3591837346243240711},
		{2303, 504, handover, 1, 0, 11897163983427899221},
		{2585, 333, kill, 0, 0, 3918635553054466169},
		{2947, 259, powerCut, 0, 0, 15712007137953130350},
		{3578, 1954, restart, 0, 1, 11377231619655693306},
		{3627, 4471, grow, 1, 0, 10643940840497567803},
		{4545, 245, down, 1, 0, 3488758089126907598},
	}},
	{"a primary restarts in the middle of a handover with outdated links of its peer", schedule{seed: 178, nodes: 2, members: 2, rotate: 64 << 10, disk: size + growth, syncRate: 16, clocks: []time.Duration{0, 0}, length: 2507 * time.Millisecond}, []happens{
		{137, 664, replayDelay, 0, 1, 616885069057965381},
		{222, 528, rotate, 0, 1, 7651617690066937598},
		{394, 839, syncMode, 0, 1, 3248102937777252181},
		{594, 1941, flips, 1, 0, 4361654755437583077},
		{761, 1806, syncError, 1, 0, 2721697767407665076},
		{1228, 1488, burst, 0, 1, 8351127375835523896},
		{1275, 620, handover, 1, 0, 1475975049688391101},
		{1375, 371, restart, 0, 1, 13110990657051435918},
		{1528, 352, full, 0, 1, 14631234021223705121},
		{1671, 731, grow, 0, 1, 1199910827810816525},
		{1671, 572, grow, 0, 1, 17114032575047694398},
		{1833, 290, leaveJoin, 1, 0, 4536231503962701446},
		{2219, 331, clockJump, 0, 1, 7057603131259815953},
		{2330, 218, syncMode, 0, 1, 9658200898161179088},
	}},
	{"a replica syncs from one side of a split brain while the other side has logs of higher numbers", schedule{seed: 426, nodes: 3, members: 3, disk: size, metadata: crashfs.Journaled, clocks: []time.Duration{0, 0, 0}, length: 3920 * time.Millisecond}, []happens{
		{674, 2608, flips, 0, 2, 17665638711468802060},
		{759, 5158, replayDelay, 1, 0, 2497344174331029264},
		{915, 969, syncMode, 2, 1, 1907938306516338978},
		{1475, 119, byFailover, 2, 1, 469503035249571382},
		{2245, 171, cut, 0, 2, 7220580554870658221},
		{2346, 109, syncMode, 0, 2, 15095421171824937136},
		{2528, 206, powerCut, 1, 2, 10124422325474189749},
		{2640, 2978, byFailover, 0, 2, 18214246878732325065},
		{2929, 1035, halfOpen, 1, 2, 14807680068621796576},
		{3095, 657, burst, 2, 0, 3725506733599062727},
		{3161, 172, cut, 0, 1, 12383132360439158722},
		{3264, 250, handover, 2, 1, 11490445737150041715},
	}},
	{"a member joins late, with links of the last logs only", schedule{seed: 639, nodes: 3, members: 3, rotate: 16 << 10, disk: size + growth, clocks: []time.Duration{0, 0, -67108864 * time.Millisecond}, length: 3873 * time.Millisecond}, []happens{
		{319, 872, grow, 0, 1, 3180706352396658627},
		{819, 4365, syncError, 1, 2, 11984961339883134164},
		{1251, 117, grow, 2, 0, 5005664055713176540},
		{1588, 169, resets, 0, 1, 4763911720087575534},
		{2411, 194, handover, 0, 1, 12980721396799176200},
		{3819, 972, leaveJoin, 2, 0, 7111461121411665962},
	}},
	{"a primary learns from another node that the device has grown", schedule{seed: 950, nodes: 2, members: 2, rotate: 64 << 10, disk: size + growth, metadata: crashfs.Journaled, clocks: []time.Duration{0, 2097152 * time.Millisecond}, length: 3568 * time.Millisecond}, []happens{
		{381, 142, grow, 0, 1, 10694288517616480734},
		{509, 267, byFailover, 1, 0, 12333807333036843194},
		{663, 129, down, 0, 1, 9387558580313861469},
		{869, 142, replayDelay, 1, 0, 16660016048507270526},
		{957, 391, powerCut, 0, 1, 12625459402946432236},
		{1166, 1120, flips, 0, 1, 7707267039287854950},
		{1430, 215, syncMode, 0, 1, 3993727155871678754},
		{1818, 105, slow, 1, 0, 6082769440472751861},
		{1920, 675, clockJump, 1, 0, 12583836502160843118},
		{2512, 100, powerCut, 0, 1, 6301498468971213046},
		{2912, 226, syncMode, 1, 0, 10521029810033054318},
	}},
	{"a member joins after an emergency gap", schedule{seed: 1306, nodes: 3, members: 3, rotate: 16 << 10, disk: size, syncRate: 16, metadata: crashfs.Journaled, clocks: []time.Duration{0, 0, 0}, length: 4155 * time.Millisecond}, []happens{
		{372, 101, clockJump, 1, 2, 8858938292609629841},
		{517, 1520, full, 0, 1, 6087},
		{724, 551, handover, 2, 0, 15570413591051340174},
		{1679, 708, handover, 1, 0, 3460315895211814030},
		{1956, 280, powerCut, 0, 0, 5385135621231392375},
		{2403, 171, deleteLogs, 1, 2, 287505110622503354},
		{2532, 468, powerCut, 0, 0, 7571657575290932379},
		{2624, 323, byFailover, 0, 1, 7174124387356780892},
		{3300, 1132, slow, 1, 0, 6980193142210908016},
		{3792, 180, leaveJoin, 2, 0, 10860552430940849257},
	}},
	{"emergency mode without any write, and a member that received data before its power cut", schedule{seed: 1367, nodes: 3, members: 3, gossip: true, rotate: 64 << 10, disk: size + growth, syncRate: 64, clocks: []time.Duration{0, 0, -32768 * time.Millisecond}, length: 3634 * time.Millisecond}, []happens{
		{461, 225, syncMode, 2, 0, 2549004735296936191},
		{462, 819, cut, 0, 1, 17212068021430160542},
		{531, 5234, syncError, 2, 1, 10145611738252725606},
		{809, 156, syncMode, 2, 1, 3756774219937238783},
		{1372, 137, powerCut, 1, 2, 2067689273902737145},
		{2148, 160, grow, 2, 1, 8580225456748584171},
		{2155, 635, oneWay, 0, 1, 15802635024480395948},
		{2237, 216, powerCut, 2, 0, 15229668414833093380},
		{2383, 559, clockRate, 0, 1, 6883856156600811442},
		{3231, 3077, handover, 0, 1, 14186088215177652423},
	}},
	{"a forced failover to a node whose device cannot be resolved", schedule{seed: 1404, nodes: 2, members: 2, rotate: 64 << 10, disk: size + growth, syncRate: 64, metadata: crashfs.Journaled, clocks: []time.Duration{0, 8192 * time.Millisecond}, length: 2559 * time.Millisecond}, []happens{
		{428, 162, syncMode, 1, 0, 5226307079233539189},
		{562, 5243, byFailover, 0, 1, 6963443725059127105},
		{667, 147, full, 0, 1, 257551411028760481},
		{1102, 183, diskError, 0, 1, 2461451769795412113},
		{1208, 3165, powerCut, 0, 1, 1400075251824441012},
		{1515, 176, pauseSync, 1, 0, 4394656534059824119},
		{1706, 4601, grow, 0, 1, 1562718224623264542},
		{1767, 3723, byFailover, 1, 0, 9265425815323933345},
		{1896, 405, cut, 1, 0, 2071145262268851581},
		{1995, 212, cut, 0, 1, 5063522030897485697},
	}},
	{"a forced designation that has not been carried out yet", schedule{seed: 1563, nodes: 3, members: 3, rotate: 64 << 10, disk: size, metadata: crashfs.Journaled, clocks: []time.Duration{-536870912 * time.Millisecond, -4194304 * time.Millisecond, 1024 * time.Millisecond}, length: 4403 * time.Millisecond}, []happens{
		{448, 1465, byFailover, 1, 0, 17856812868649458583},
		{1038, 562, deleteLogs, 1, 0, 15616342545796058559},
		{1225, 154, byFailover, 0, 1, 7410801808222203399},
		{1601, 160, invalidate, 0, 1, 7364045815050965620},
		{2212, 114, halfOpen, 0, 2, 9736938442528737551},
		{2611, 859, leaveJoin, 0, 1, 16937471146633520505},
		{3530, 108, powerCut, 0, 1, 3918017844971700781},
		{3625, 292, syncError, 2, 1, 14104133984591512644},
		{4053, 167, flips, 2, 1, 16240797339737642544},
	}},
	{"the only complete replica leaves while others are still syncing", schedule{seed: 1573, nodes: 2, members: 2, gossip: true, rotate: 16 << 10, disk: size + growth, metadata: crashfs.Journaled, clocks: []time.Duration{0, 0}, length: 5164 * time.Millisecond}, []happens{
		{179, 411, replayDelay, 0, 1, 3471491189542971481},
		{1154, 170, grow, 0, 1, 455132399114335707},
		{1157, 507, byFailover, 1, 0, 3322465436122889599},
		{2174, 273, pauseSync, 1, 0, 9595878642495512361},
		{2202, 232, syncMode, 0, 1, 9134356553462456534},
		{2725, 120, syncMode, 1, 0, 5851807916650656739},
		{2862, 5772, handover, 1, 0, 15254343900038012529},
		{3442, 1291, grow, 1, 0, 9282379167742988163},
		{4758, 192, byFailover, 1, 0, 9237209320140553295},
		{4905, 173, leaveJoin, 0, 1, 14039813701159289657},
	}},
	{"two times emergency mode, and power cuts of the members that have the data", schedule{seed: 1654, nodes: 4, members: 3, disk: size, syncRate: 16, clocks: []time.Duration{0, 0, 0, 8388608 * time.Millisecond}, length: 2973 * time.Millisecond}, []happens{
		{430, 342, kill, 1, 0, 7147249324506514993},
		{503, 409, byFailover, 1, 0, 13230612304112438742},
		{512, 369, burst, 1, 3, 13884902269307117281},
		{662, 200, powerCut, 0, 2, 14533551361932111609},
		{763, 2629, full, 0, 3, 2669},
		{1232, 1488, syncMode, 2, 1, 11505283610514601046},
		{1631, 3209, syncError, 2, 0, 15392136528261132929},
		{1971, 487, full, 0, 2, 12053905475538520277},
		{2263, 888, handover, 3, 1, 2407743009254658431},
		{2591, 153, handover, 2, 0, 4869522809980188511},
		{2598, 471, kill, 0, 0, 2379354633347773975},
		{2715, 155, kill, 3, 2, 641685414911614483},
		{3209, 320, powerCut, 0, 0, 472022861721028714},
	}},
	{"a replica has fetched writes that the new primary never got, and has not replayed them", schedule{seed: 14, nodes: 3, members: 3, disk: size, clocks: make([]time.Duration, 3), length: 6 * time.Second}, []happens{
		{at: 400, lasts: 3500, kind: pauseReplay, node: 2},
		{at: 600, lasts: 3000, kind: pauseFetch, node: 1},
		{at: 1400, lasts: 3500, kind: kill, node: 0},
		{at: 1700, kind: byFailover, node: 1},
	}},
	{"a member was primary by force while it was cut off, and one that was down meets both branches", schedule{seed: 15, nodes: 3, members: 3, disk: size, clocks: make([]time.Duration, 3), length: 6 * time.Second}, []happens{
		{at: 500, lasts: 3500, kind: restart, node: 1},
		{at: 700, lasts: 2500, kind: isolate, node: 2},
		{at: 900, kind: byFailover, node: 2},
		{at: 3500, kind: byFailover, node: 0},
	}},
	{"a second gap while a replica is before the first one", schedule{seed: 16, nodes: 2, members: 2, rotate: 16 << 10, disk: size, clocks: make([]time.Duration, 2), length: 6 * time.Second}, []happens{
		{at: 500, lasts: 900, kind: full, node: 0, arg: 2313},
		{at: 2600, kind: deleteLogs, node: 0},
		{at: 3000, lasts: 900, kind: full, node: 0, arg: 2313},
		{at: 5000, kind: deleteLogs, node: 0},
	}},
	{"a replica before a gap has refused the deletion of its log, and forgets that in a power cut", schedule{seed: 18, nodes: 2, members: 2, disk: size, syncRate: 16, clocks: make([]time.Duration, 2), length: 6 * time.Second}, []happens{
		{at: 400, kind: invalidate, node: 1},
		{at: 900, lasts: 900, kind: full, node: 0, arg: 2313},
		{at: 2400, lasts: 400, kind: powerCut, node: 1},
	}},
	{"a sync meets emergency mode of its source", schedule{seed: 17, nodes: 2, members: 2, disk: size, syncRate: 16, clocks: make([]time.Duration, 2), length: 6 * time.Second}, []happens{
		{at: 400, kind: leaveJoin, node: 1},
		{at: 1600, lasts: 900, kind: full, node: 0, arg: 2313},
		{at: 3600, lasts: 400, kind: powerCut, node: 1},
	}},
	{"a primary is installed again", schedule{seed: 21, nodes: 3, members: 3, disk: size, clocks: make([]time.Duration, 3), length: 4 * time.Second}, []happens{
		{at: 900, lasts: 300, kind: pauseFetch, node: 2},
		{at: 1500, lasts: 300, kind: primaryRebuilt},
	}},
	{rebuiltPrimary, schedule{seed: 22, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2), length: 4 * time.Second}, []happens{
		{at: 900, lasts: 2000, kind: pauseFetch, node: 1},
		{at: 1500, lasts: 300, kind: primaryRebuilt},
	}},
	{restoredPrimary, schedule{seed: 23, nodes: 3, members: 3, disk: size, clocks: make([]time.Duration, 3), length: 5 * time.Second}, []happens{
		{at: 1500, lasts: 300, kind: primaryRestored},
	}},
	{restoredBehind, schedule{seed: 24, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2), length: 5 * time.Second}, []happens{
		{at: 1500, lasts: 300, kind: primaryRestored, arg: 1499},
		{at: 2200, lasts: 3000, kind: pauseFetch, node: 1},
	}},
	{clonedPrimary, schedule{seed: 25, nodes: 3, members: 3, disk: size, clocks: make([]time.Duration, 3), length: 4 * time.Second}, []happens{
		{at: 1500, kind: cloned},
	}},
	{"a clone of a secondary is switched on, which becomes primary", schedule{seed: 26, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2), length: 4 * time.Second}, []happens{
		{at: 1500, kind: cloned, node: 1},
		{at: 1600, kind: handover, node: 1},
	}},
	{exchangedDisk, schedule{seed: 27, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2), length: 4 * time.Second}, []happens{
		{at: 1500, lasts: 300, kind: exchanged},
	}},
	{"another program writes the disk of a secondary", schedule{seed: 28, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2), length: 4 * time.Second}, []happens{
		{at: 1500, lasts: 300, kind: overwritten, node: 1},
	}},
	{returnedTree, schedule{seed: 29, nodes: 3, members: 3, disk: size, clocks: make([]time.Duration, 3), length: 5 * time.Second}, []happens{
		{at: 1200, kind: oldTree, node: 1, to: 2},
	}},
	{slowClock, schedule{seed: 30, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2), length: 4 * time.Second}, []happens{
		{at: 1500, lasts: 300, kind: bootClock, arg: 5},
	}},
	{"a clone of the primary is switched on while the only other member begins a sync", schedule{seed: 31, nodes: 2, members: 2, disk: size, clocks: make([]time.Duration, 2), length: 4 * time.Second}, []happens{
		{at: 942, kind: invalidate, node: 1},
		{at: 998, kind: cloned},
	}},
	{"a primary with a slow clock is restored from a snapshot", schedule{seed: 32, nodes: 2, members: 2, disk: size, rotate: 16 << 10, clocks: []time.Duration{-16 * time.Second, 0}, length: 5 * time.Second}, []happens{
		{at: 1500, lasts: 200, kind: primaryRestored},
	}},
	{"a power cut shortens the copy of a log that its writer then leaves", schedule{seed: 291, nodes: 3, members: 3, rotate: 16 << 10, disk: size + growth, syncRate: 64, clocks: []time.Duration{0, -2 * time.Millisecond, 0}, length: 3972 * time.Millisecond}, []happens{
		{554, 321, powerCut, 1, 2, 554236039400179351},
		{1399, 175, rotate, 0, 2, 3855247550170419402},
		{2357, 176, syncError, 0, 1, 7534013817709961153},
		{2478, 1300, grow, 0, 1, 9992636691966508868},
		{2648, 131, grow, 1, 0, 3948018408148469301},
		{2875, 110, clockRate, 1, 0, 1037839947130652566},
		{2922, 757, byFailover, 2, 1, 6970254024600823228},
		{3017, 120, pauseReplay, 0, 1, 10996889601800729080},
		{3107, 268, pauseReplay, 2, 1, 12791140890803539048},
		{3764, 1309, invalidate, 2, 1, 12207802129134238247},
	}},
	{"the device grows during a handover", schedule{seed: 101249, nodes: 4, members: 3, disk: size + growth, syncRate: 16, metadata: crashfs.Journaled, clocks: []time.Duration{0, 0, 0, 0}, length: 2016 * time.Millisecond}, []happens{
		{413, 165, rotate, 1, 2, 17692108014572500714},
		{431, 109, clockJump, 1, 2, 14584273547021048596},
		{559, 101, pauseReplay, 3, 0, 6094377129271778079},
		{619, 508, replayDelay, 2, 1, 1226827196143963342},
		{987, 143, oneWay, 3, 2, 2860160245299164063},
		{1030, 339, handover, 2, 3, 17903798747549766056},
		{1294, 133, handover, 0, 2, 8200321090858193721},
		{1323, 208, down, 1, 0, 18286433381833134561},
		{1332, 579, grow, 2, 3, 4912305391226281764},
		{1784, 108, syncMode, 0, 3, 13067120664646363249},
		{1952, 248, syncMode, 3, 2, 2895748982134359305},
	}},
	{"a restored replica refuses the deletion of its log, is killed, and is synced later", schedule{seed: 500245, nodes: 3, members: 2, disk: size, syncRate: 16, clocks: []time.Duration{0, 0, 1024 * time.Millisecond}, length: 4471 * time.Millisecond}, []happens{
		{382, 224, restored, 1, 0, 10680173856478098462},
		{846, 1191, full, 0, 2, 3808},
		{899, 166, syncMode, 2, 1, 6657938356925220249},
		{1126, 417, restart, 2, 0, 5074565075375147501},
		{1278, 143, down, 0, 1, 14591037337560316952},
		{1327, 1582, syncMode, 2, 0, 14131001729475165714},
		{1476, 670, deleteLogs, 2, 0, 6361940301414178038},
		{1758, 335, giveUpRole, 0, 2, 10071614200468513844},
		{1786, 256, powerCut, 0, 0, 2651396593350554417},
		{1994, 715, lossy, 0, 1, 8278485963573905322},
		{2110, 104, powerCut, 0, 0, 16887702956733186842},
		{2141, 781, clockRate, 2, 0, 4286140708339288130},
		{2729, 1425, full, 1, 2, 3282084605595811116},
		{3249, 121, clockRate, 1, 2, 11792893713391947587},
	}},
	{"a restore of the primary is attempted while the only replica is invalidated", schedule{seed: 500143, nodes: 2, members: 2, rotate: 64 << 10, disk: size, syncRate: 64, clocks: []time.Duration{32 * time.Millisecond, -1024 * time.Millisecond}, length: 2514 * time.Millisecond}, []happens{
		{323, 2848, diskError, 0, 1, 97855058204050979},
		{848, 463, primaryRestored, 0, 1, 9161517942724086818},
		{1278, 190, syncError, 1, 0, 9970165400057523030},
		{1517, 147, pauseReplay, 1, 0, 17682426561646968677},
		{1811, 156, invalidate, 1, 0, 1849568051811915135},
	}},
	{"a primary refuses to leave, loses power in emergency mode, and starts in emergency mode", schedule{seed: 500272, nodes: 4, members: 3, disk: size, syncRate: 16, metadata: crashfs.Journaled, clocks: []time.Duration{0, 0, 0, 0}, length: 5056 * time.Millisecond}, []happens{
		{660, 3014, leaveJoin, 0, 3, 7814559587940129244},
		{1081, 960, down, 1, 2, 4337387786612950602},
		{2374, 1742, full, 0, 1, 77},
		{2907, 334, down, 3, 1, 15144158097290613232},
		{3538, 246, powerCut, 0, 0, 12537921425762874338},
		{4001, 478, powerCut, 0, 0, 11025441444068950256},
	}},
	{"a forced primary releases its role without a write", schedule{seed: 500924, nodes: 2, members: 2, rotate: 64 << 10, disk: size + growth, syncRate: 64, clocks: []time.Duration{1 * time.Millisecond, 0}, length: 2794 * time.Millisecond}, []happens{
		{252, 828, rotate, 1, 0, 630199308708097306},
		{265, 244, replayDelay, 1, 0, 18052346025779664365},
		{397, 621, syncError, 0, 1, 3390180221711411373},
		{400, 227, cut, 0, 1, 13370051391658317112},
		{855, 458, grow, 0, 1, 7238887165224417157},
		{1510, 1638, cut, 0, 1, 13759001553367799242},
		{1606, 329, giveUpRole, 1, 0, 14001760949629250571},
		{1706, 355, pauseFetch, 0, 1, 3472537651031518030},
		{1849, 126, byFailover, 1, 0, 1088699772620972542},
		{1862, 469, grow, 1, 0, 16595130843221908921},
		{1916, 1665, syncMode, 1, 0, 13227802356197062960},
		{1960, 875, handover, 0, 1, 15343204856395430710},
		{2431, 170, powerCut, 0, 1, 8299739738300337207},
		{2664, 317, syncMode, 0, 1, 6875139348465763912},
	}},
	{"a forced primary writes in emergency mode only", schedule{seed: 501091, nodes: 2, members: 2, disk: size, metadata: crashfs.Journaled, clocks: []time.Duration{0, 0}, length: 3079 * time.Millisecond}, []happens{
		{497, 3884, full, 1, 0, 8483197813148107193},
		{502, 1691, burst, 0, 1, 1170668381467512886},
		{518, 2404, replayDelay, 0, 1, 9853445115584801980},
		{958, 166, giveUpRole, 0, 1, 5314514188570283332},
		{1060, 141, handover, 1, 0, 2166760237854189344},
		{1129, 112, site, 1, 0, 2761512076724305092},
		{1780, 161, syncMode, 1, 0, 2388498588466132782},
		{1855, 122, rotate, 0, 1, 7120248900036331675},
		{2412, 195, byFailover, 1, 0, 13764080619909299982},
		{2994, 568, syncMode, 0, 1, 867128659313661875},
	}},
	{"a primary refuses to leave, and is installed again", schedule{seed: 501675, nodes: 3, members: 3, rotate: 16 << 10, disk: size, metadata: crashfs.Journaled, clocks: []time.Duration{0, 0, -16 * time.Millisecond}, length: 3837 * time.Millisecond}, []happens{
		{386, 888, leaveJoin, 0, 2, 16617055506309368705},
		{412, 1221, powerCut, 1, 2, 813673256275459256},
		{1241, 2603, diskError, 2, 1, 3576655492263829290},
		{1591, 221, primaryRebuilt, 1, 0, 4586435503637466853},
		{2203, 1540, halfOpen, 1, 2, 8025382778323798793},
		{2499, 545, restart, 0, 1, 9619655864671332403},
		{2605, 348, cut, 2, 0, 16569503501067926831},
	}},
	{"a power cut loses the stamp of the heartbeat of a node with a slow clock", schedule{seed: 1798168535853702873, nodes: 3, members: 3, rotate: 64 << 10, disk: size, syncRate: 16, clocks: []time.Duration{4 * time.Millisecond, -524288 * time.Millisecond, 0}, length: 4674 * time.Millisecond}, []happens{
		{1156, 572, syncError, 0, 1, 13677289136500229890},
		{2211, 435, powerCut, 1, 2, 15458309747143239322},
		{2694, 1698, powerCut, 2, 0, 8630399583939242522},
		{3721, 174, restart, 0, 2, 6833352465446927761},
		{3834, 2997, handover, 0, 2, 3795647600592503079},
	}},
	{"a clone of the only member is attempted", schedule{seed: 1798174766967637057, nodes: 2, members: 2, rotate: 64 << 10, disk: size + growth, syncRate: 64, clocks: []time.Duration{-1024 * time.Millisecond, 0}, length: 4717 * time.Millisecond}, []happens{
		{709, 527, grow, 0, 1, 3700552081681085713},
		{743, 1240, byFailover, 1, 0, 314408273074228471},
		{1217, 2358, down, 0, 1, 13955997299291740359},
		{1644, 879, syncError, 0, 1, 13578012208006806051},
		{2733, 1538, leaveJoin, 0, 1, 3912238233445623687},
		{2965, 1364, cloned, 1, 0, 3353938891957910297},
	}},
	{"both members try to leave", schedule{seed: 1798174766967637435, nodes: 2, members: 2, gossip: true, rotate: 16 << 10, disk: size, clocks: []time.Duration{0, 0}, length: 3220 * time.Millisecond}, []happens{
		{233, 1000, giveUpRole, 0, 1, 3889752546407937603},
		{830, 3756, leaveJoin, 1, 0, 14145321508488898370},
		{2536, 204, cut, 1, 0, 5670993079378485008},
		{2670, 880, leaveJoin, 0, 1, 9587603759934124657},
	}},
	{"a power cut gives an old replay link of the primary the time of a fast clock", schedule{seed: 1798174766967637883, nodes: 3, members: 2, rotate: 16 << 10, disk: size, clocks: []time.Duration{0, 4194304 * time.Millisecond, 0}, length: 4137 * time.Millisecond}, []happens{
		{741, 255, cut, 0, 1, 12549362780197683608},
		{843, 748, isolate, 0, 2, 16805901273494373316},
		{1004, 2726, resets, 0, 2, 17712541166794554140},
		{1536, 1059, deleteLogs, 1, 0, 18253451282694580501},
		{1543, 3388, oneWay, 2, 1, 13660336889690893837},
		{1710, 1008, powerCut, 1, 0, 16758901024980535849},
		{4094, 1580, burst, 2, 1, 16277815267789057580},
	}},
	{"a member has fetched beyond a fork, and is then made primary by force", schedule{seed: 1798174766967637642, nodes: 3, members: 3, rotate: 64 << 10, disk: size, syncRate: 16, clocks: []time.Duration{524288 * time.Millisecond, 67108864 * time.Millisecond, 0}, length: 4219 * time.Millisecond}, []happens{
		{422, 2697, replayDelay, 0, 1, 16604504807817001719},
		{886, 175, syncMode, 2, 0, 2416947891428834552},
		{2133, 159, clockRate, 1, 2, 9601328626546922542},
		{2643, 659, byFailover, 2, 1, 11952437233610398588},
		{2834, 3579, deleteLogs, 0, 2, 17926373927021705444},
		{3272, 6496, byFailover, 1, 2, 10519252504194817725},
		{3353, 5151, rotate, 0, 1, 1881017113532306755},
		{3454, 309, syncMode, 1, 2, 9786689257188585074},
		{3697, 175, rotate, 0, 1, 8037990897941387109},
		{3986, 743, oneWay, 1, 0, 161075337759727927},
	}},
	{"a forced primary lacks writes that later zeroes would cover", schedule{seed: 7000233, nodes: 2, members: 2, gossip: true, disk: size, syncRate: 16, metadata: crashfs.Journaled, clocks: []time.Duration{536870912 * time.Millisecond, 0}, length: 4240 * time.Millisecond}, []happens{
		{668, 110, replayDelay, 1, 0, 7289514856994906710},
		{1210, 183, syncMode, 0, 1, 3140203592708820094},
		{1463, 2071, full, 0, 0, 3077},
		{2730, 1539, cloned, 1, 0, 16449927964676845672},
		{3193, 196, byFailover, 0, 1, 16614213897009927878},
		{3698, 572, byFailover, 1, 0, 16910673165633113723},
		{3823, 284, byFailover, 1, 0, 273268912417892504},
		{4094, 449, syncMode, 1, 0, 13082495341108295274},
	}},
	{"the only replica is invalidated while the primary is about to get an old disk", schedule{seed: 7000462, nodes: 2, members: 2, disk: size, syncRate: 16, metadata: crashfs.Journaled, clocks: []time.Duration{0, 0}, length: 4639 * time.Millisecond}, []happens{
		{260, 375, invalidate, 0, 1, 8303341023746119349},
		{382, 343, restored, 1, 0, 5444518785014856087},
		{558, 258, isolate, 1, 0, 13280044829629144511},
		{574, 417, syncMode, 1, 0, 826279735361838458},
		{975, 441, byFailover, 1, 0, 3620006978346238253},
		{1016, 151, invalidate, 0, 1, 8933992189352096225},
		{1800, 179, kill, 1, 0, 3193202212301539612},
		{3020, 3286, exchanged, 0, 1, 12146182496695011961},
		{3158, 554, full, 0, 1, 13236550813271606378},
		{3718, 132, invalidate, 1, 0, 9364274054057380310},
	}},
	{"the primary is installed again, and releases its role", schedule{seed: 7000782, nodes: 3, members: 2, disk: size, syncRate: 64, clocks: []time.Duration{0, 1 * time.Millisecond, 1 * time.Millisecond}, length: 3525 * time.Millisecond}, []happens{
		{1087, 103, diskError, 0, 1, 18342454797909902433},
		{1514, 169, primaryRebuilt, 0, 2, 7175806270622417199},
		{1903, 168, giveUpRole, 0, 1, 8994139054224213906},
		{2037, 1919, resets, 0, 1, 4321569475685809849},
		{2839, 2767, handover, 2, 1, 14818528997114674592},
	}},
	{"a member that was installed again becomes primary of a device that can grow", schedule{seed: 7000948, nodes: 2, members: 2, disk: size + growth, syncRate: 64, clocks: []time.Duration{67108864 * time.Millisecond, 0}, length: 4094 * time.Millisecond}, []happens{
		{580, 126, rebuilt, 1, 0, 3863482847156392492},
		{601, 272, syncError, 0, 1, 4836503607753968469},
		{682, 1685, restart, 0, 1, 13009983036408065273},
		{922, 1273, grow, 1, 0, 1906726615090695911},
		{1955, 3503, down, 1, 0, 17475841292503429531},
		{2729, 171, grow, 1, 0, 16761354187357382916},
		{3822, 210, burst, 1, 0, 10412165331826558606},
		{4016, 3160, handover, 1, 0, 11689427765063117542},
	}},
	{"a write from before a forced failover is answered long after it", schedule{seed: 7001261, nodes: 3, members: 3, rotate: 64 << 10, disk: size + growth, clocks: []time.Duration{-8388608 * time.Millisecond, 33554432 * time.Millisecond, 0}, length: 4483 * time.Millisecond}, []happens{
		{328, 266, site, 0, 2, 4594444878169872585},
		{495, 765, syncMode, 0, 2, 8674089794233212701},
		{869, 6307, down, 2, 1, 6315376072021948111},
		{993, 433, syncError, 2, 1, 18311216870053867077},
		{1824, 1111, grow, 1, 2, 2854840366692452},
		{2426, 1572, byFailover, 1, 0, 3197679141726977392},
		{2596, 2799, oldTree, 0, 1, 1950253361714201467},
		{2619, 173, handover, 2, 0, 17111253095498217250},
		{3977, 419, oneWay, 1, 0, 12947803369287472070},
		{4013, 3227, halfOpen, 2, 1, 7652213248225057189},
		{4159, 345, down, 2, 0, 16677510789555009404},
	}},
	{"a disk is exchanged during its full sync", schedule{seed: 8000926, nodes: 3, members: 3, disk: size, syncRate: 16, clocks: []time.Duration{8 * time.Millisecond, 4096 * time.Millisecond, 0}, length: 4317 * time.Millisecond}, []happens{
		{937, 1123, leaveJoin, 2, 0, 4499887883809479010},
		{1622, 319, halfOpen, 0, 1, 12421885880860584919},
		{2056, 521, exchanged, 2, 0, 5141260838308440983},
		{2332, 112, oneWay, 1, 2, 7039411231124709588},
		{2613, 252, slow, 2, 1, 6129764004229095095},
		{2656, 703, pauseReplay, 2, 0, 18343601755718674365},
		{2657, 144, slow, 0, 2, 11064290862878252218},
		{2660, 3111, syncError, 0, 2, 11754255310694734349},
	}},
	{"the only replica is invalidated while the primary starts with another disk", schedule{seed: 9100011, nodes: 2, members: 2, rotate: 64 << 10, disk: size, clocks: []time.Duration{0, 0}, length: 2143 * time.Millisecond}, []happens{
		{361, 772, isolate, 1, 0, 14108702474909132302},
		{719, 112, replayDelay, 0, 1, 861976637677508119},
		{831, 134, syncMode, 0, 1, 14622929701099814513},
		{874, 1408, syncMode, 1, 0, 11260161589766610315},
		{972, 4872, overwritten, 0, 1, 9134264317924835705},
		{1112, 1251, pauseFetch, 0, 1, 4536747502642729395},
		{1251, 220, invalidate, 1, 0, 8770610481347439768},
		{1329, 142, full, 1, 0, 3525503538671374912},
		{1667, 6166, cut, 1, 0, 9242427568833358639},
		{1714, 2543, lossy, 1, 0, 1153557260608565073},
		{2024, 106, isolate, 0, 1, 9450115746451017182},
	}},
	{"the only replica is asked to leave while the primary has an old disk", schedule{seed: 9003558, nodes: 3, members: 2, disk: size, syncRate: 64, clocks: []time.Duration{-16384 * time.Millisecond, 0, 0}, length: 4090 * time.Millisecond}, []happens{
		{1222, 135, exchanged, 0, 1, 2915806633019795125},
		{2543, 345, leaveJoin, 1, 0, 17101652529102090048},
		{3509, 453, handover, 1, 0, 1366910493937245908},
		{3524, 156, resets, 2, 1, 7141715724206103031},
	}},
	{"a power cut leaves the older of two tombstones", schedule{seed: 9100839, nodes: 3, members: 2, gossip: true, disk: size + growth, syncRate: 16, clocks: []time.Duration{0, 0, 0}, length: 5055 * time.Millisecond}, []happens{
		{436, 669, grow, 1, 2, 15088201552013578892},
		{524, 2585, syncMode, 1, 0, 4680755867078101406},
		{1132, 239, replayDelay, 1, 2, 17573504962578154810},
		{1350, 229, syncError, 1, 2, 11361269877218484412},
		{1952, 184, grow, 1, 2, 3478494921613212233},
		{2578, 158, syncMode, 2, 0, 6165326159114705926},
		{3125, 382, rotate, 1, 2, 7103188892212811113},
		{3361, 101, handover, 1, 0, 8621839229284896396},
		{4037, 380, powerCut, 0, 2, 12235966769511200465},
	}},
	{"the only replica loses power after its sync, when the primary is lost", schedule{seed: 1798225372768626597, nodes: 2, members: 2, rotate: 64 << 10, disk: size + growth, clocks: []time.Duration{4096 * time.Millisecond, 0}, length: 3048 * time.Millisecond}, []happens{
		{827, 1972, grow, 1, 0, 11292386295305908110},
		{970, 197, full, 1, 0, 5063763149754442080},
		{1013, 348, cut, 1, 0, 1573657081497740513},
		{1101, 228, primaryRebuilt, 1, 0, 17535701070621561952},
		{1121, 202, grow, 1, 0, 7977940150914590778},
		{1525, 638, handover, 1, 0, 17944486667848989057},
		{1611, 1156, resets, 1, 0, 15945234060004215159},
		{1829, 151, powerCut, 0, 1, 12645916859897268475},
		{2331, 143, byFailover, 1, 0, 16685857752879980039},
		{2936, 199, powerCut, 1, 0, 4550197405198713360},
	}},
	{"a side of a split brain follows a third member", schedule{seed: 1798225372768627068, nodes: 4, members: 4, rotate: 64 << 10, disk: size + growth, syncRate: 64, clocks: []time.Duration{67108864 * time.Millisecond, 0, 0, -134217728 * time.Millisecond}, length: 5207 * time.Millisecond}, []happens{
		{654, 709, diskError, 3, 1, 5004691879718419665},
		{775, 153, grow, 1, 0, 10831300719380835935},
		{1308, 854, syncMode, 1, 0, 16177178813956253081},
		{1420, 215, byFailover, 3, 2, 9713150264663269022},
		{1436, 743, syncMode, 2, 1, 15389309945381729106},
		{2459, 206, grow, 3, 0, 2162082948674059422},
		{2533, 3425, byFailover, 2, 3, 12008289372740903078},
		{3634, 252, restart, 3, 2, 4520612462016584225},
	}},
	{"a power cut takes the only write that the forced primary lacks", schedule{seed: 1798239853616162069, nodes: 2, members: 2, rotate: 64 << 10, disk: size, syncRate: 16, metadata: crashfs.Journaled, clocks: []time.Duration{512 * time.Millisecond, 0}, length: 4442 * time.Millisecond}, []happens{
		{793, 1880, powerCut, 0, 1, 7748052179501190385},
		{1097, 135, syncMode, 0, 1, 150326264306901805},
		{1411, 1415, byFailover, 1, 0, 6945122846363395656},
		{1694, 1411, full, 1, 0, 6499072748911696069},
		{2896, 217, cut, 0, 1, 6278000857786931400},
		{3270, 109, handover, 1, 0, 13982318996381703515},
		{3324, 4627, byFailover, 1, 0, 12689775329697818532},
	}},
	{"a forced primary writes nothing, and a third member has a part of what it lacks", schedule{seed: 1798239853616162147, nodes: 4, members: 4, rotate: 64 << 10, disk: size, syncRate: 16, clocks: []time.Duration{0, 0, 0, 0}, length: 2822 * time.Millisecond}, []happens{
		{544, 6108, handover, 1, 0, 15720681581521216902},
		{1257, 297, syncMode, 3, 0, 9952081280699521906},
		{1434, 497, cut, 1, 3, 17326564509277684631},
		{1452, 2081, rotate, 3, 2, 3722814275840285617},
		{2074, 533, byFailover, 3, 1, 17695896222999911389},
		{2080, 204, powerCut, 2, 3, 4311078392338044640},
		{2192, 434, pauseReplay, 0, 2, 5745203777070938921},
		{2422, 117, halfOpen, 3, 0, 2496437181193484238},
		{2610, 109, full, 3, 2, 2127420631038200141},
		{2615, 2377, giveUpRole, 0, 2, 15338967020000876371},
	}},
	{"a power cut comes between the creation of a log and its version link", schedule{seed: 1798239853616162386, nodes: 3, members: 3, rotate: 16 << 10, disk: size, metadata: crashfs.Journaled, clocks: []time.Duration{0, 0, 33554432 * time.Millisecond}, length: 3676 * time.Millisecond}, []happens{
		{584, 254, site, 2, 0, 4045784373607892325},
		{1091, 565, halfOpen, 2, 0, 6360423855193084109},
		{1147, 447, deleteLogs, 1, 0, 2928178948912022984},
		{1236, 5711, syncMode, 1, 0, 6798154453533791418},
		{1629, 196, pauseReplay, 2, 1, 13904935589507322723},
		{1839, 237, down, 2, 0, 298886359694484533},
		{2651, 1032, powerCut, 2, 0, 3626742212193932766},
		{2785, 111, syncMode, 1, 2, 10043500596601377701},
		{3596, 105, pauseReplay, 0, 2, 10336879883973481039},
	}},
	{"the only other member restarts while a clone of the primary waits", schedule{seed: 1798330828038675952, nodes: 2, members: 2, gossip: true, disk: size, syncRate: 16, metadata: crashfs.Journaled, clocks: []time.Duration{-32 * time.Millisecond, -2048 * time.Millisecond}, length: 3500 * time.Millisecond}, []happens{
		{1825, 151, cloned, 0, 1, 0},
		{1971, 142, reload, 1, 0, 0},
	}},
}
