// Package httpin takes requests of web clients for functions, and answers them with what the function says after its commit.
//
// A request goes to the worker that owns the address it is for. There its message and a row (web.Request) are in one transaction. The
// function answers by sending a message to the request, which ends in that row, in one transaction with everything else that the function
// did. Only then is the client told. So no client hears of what is aborted later, and any owner of the partition can give the answer again.
//
// The loop takes requests in and tells of commits; everything else runs on the goroutine that each request has. That one repeats the request
// under the same number when an abort, or the death of the owner, leaves open what has become of it: the row tells then.
//
//	service.go    all HTTP ingresses of a worker: their listeners, and what other workers forward
//	server.go     who may ask for what; limits
//	request.go    what a client asks: path, headers
//	body.go       a body, and the memory that it takes
//	value.go      a body as the message of a function
//	webrequest.go the headers and the query that a function gets, and a whole request as its message
//	exchange.go   one request from its message to its answer, here or at another worker
//	read.go       a GET of states, which needs no message and no loop
//	watch.go      a read that waits for a change; watchers.go: how commits wake such reads
//	origins.go    what web pages of other origins may do (CORS)
//	knowledge.go  what all attempts have shown, and which statuses may be told then
//	owners.go     who owns a partition
//	forward.go    the way to another worker; outgoing.go: what that worker gets
//	answer.go     what the client gets; problem.go: if it is an error
//	admission.go  the queue from which the loop takes requests
//	metrics.go    what can be counted; troubles.go: clients that wait or fail, for the status
package httpin
