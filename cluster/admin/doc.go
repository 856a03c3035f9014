// Package admin administers a MARS cluster from a Go program. It has the operations of marsadm, which calls them, and
// it is the one package of this module that is meant for other programs.
//
// A [Client] works on the tree of the machine on which it runs. It writes links, marsd carries them out, and the client
// waits for what marsd publishes. To act on another node, run a client there.
//
// # Guarantees
//
//   - Every error is an [*Error] with a [Code]. An operation that its checks refuse has changed nothing.
//   - An operation that would destroy data as a side effect, or make it unreachable, is refused with
//     [CodeWouldLoseData] unless [Options.Yes] is set. That lifts no limit, such as [FailoverOptions.MaxLoss].
//   - A result that is known to be stale or incomplete is an error unless [Options.Yes] is set: [CodePrecondition] before
//     the work, [CodeIncomplete] after it. One that lacks blocks, or can have wrong ones, is always [CodeSalvaged].
//   - An operation that has been carried out succeeds when it is repeated in the state that it has left. One that was
//     interrupted is finished by repeating it. [Client.Invalidate], a finished [Client.Verify] and the operations
//     with a temporary snapshot start over each time, and [Client.TakeSnapshot] and [Client.Clone] refuse a name that exists.
//   - With [Options.DryRun] an operation makes its checks, changes nothing, and returns the changes that it would make.
//   - Every wait ends: at [Options.Timeout], with its context, or when marsd on this node stops.
//   - A handover that fails before this node has all writes gives the primary role back to the old primary.
//   - A client can be used by several goroutines at once.
//
// # Non-guarantees
//
//   - Of two opposite operations at the same time on two nodes, the one with the higher Lamport time wins.
//   - The texts of events, changes and hints are for people and can change. They name the commands of marsadm.
//   - The hooks of marsadm do not run. Services that move with the primary follow shortly afterwards, when marsd has
//     triggered systemd.
package admin
