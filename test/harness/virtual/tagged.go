//go:build synctests

package virtual

// tagged says that the Kafka client locks with channels, which its tag synctests chooses. The client holds locks while it waits for brokers,
// and a goroutine that waits for a sync.Mutex stops the virtual clock: without the tag a test would hang now and then.
const tagged = true
