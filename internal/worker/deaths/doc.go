// Package deaths finds a message, a step or a sink's value whose code kills the worker's process, and
// makes it fail like any other call.
//
// A process cannot say why it has died, and the next owner of its partitions may have another disk.
// So all evidence is one row in each partition, which is committed before the code runs that it names:
//
//  1. An owner writes its name there before its first call, and removes it with its last commit. So
//     the next owner knows of a death. Healthy work costs no more than these two rows.
//  2. For some seconds after a death, each call is noted before it is made. Those that are under way
//     at the next death become suspects.
//  3. Suspects are called one after the other, with one message each. One that returns is cleared.
//     A death within a short window after the call has begun counts as its kill.
//  4. A kill -9 looks just the same. So the suspect waits for a random time, and is then called while
//     no other call begins. Nothing outside the process knows that moment.
//  5. After the third kill, its calls fail without being made. It gets another trial from another
//     program, when an operator asks for a retry, and at growing intervals.
//
// That makes five deaths. With three, a few kills in a row could turn an innocent message into a
// dead letter. Now a death has to hit the moment of step 4 twice, and hits it once in 32 times at
// best. The chance for a call of a few milliseconds is ten times smaller, because it is cleared
// before its window ends.
//
// Go's crash output could not replace steps 4 and 5. Neither os.Exit nor the kernel's kill for memory
// writes any, and it stays on a disk that the next owner may not have.
//
// The row is of the barrier's kind, so 0.9.0 reads past it, and no backup or rescale carries it over.
//
//	record.go  the row, and what a death means for it
//	guard.go   the partitions, and their rows in transactions
//	line.go    which work waits, and when it begins
//	calls.go   calls of functions as work; steps.go: attempts of steps; sinks.go: values for sinks
//	await.go   work on other goroutines than the loop; program.go: which program runs
package deaths
