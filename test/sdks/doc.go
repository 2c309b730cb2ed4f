// Package sdks runs the StateFun SDKs as they are published, each in a process of its own, through one script, on the
// embedded broker and on Apache Kafka, and holds what they write against one list of expectations.
//
// Each SDK has a small program in functions/ that interprets the same commands, sent to it as strings. A script is a
// list of commands with semicolons between them; the words of a command have one space between them:
//
//	set STATE VALUE · del STATE · get STATE        write, delete, show a state
//	count                                          add one to the state number and show it
//	send TYPE ID SCRIPT                            send a script; in it + is a space and a comma a semicolon
//	after MS TOKEN TYPE ID SCRIPT · cancel TOKEN   send it later, under a token or - for none; take it back
//	egress TEXT · typed N                          write a text, or a number by the SDK's own type
//	self · caller · ping N · ring NS:NS…           show addresses; reply N times; send on from SDK to SDK
//	sleep MS                                       take time
//	meet N                                         wait until N calls have run at once; only in the programs that are tested for it
//	throw · fail TOKEN N · lost                    throw; throw N times; write to an egress that is not declared
//
// Our own SDK has headers, and commands for them:
//
//	headers NAME · origin                          show those of the message, and the last of a name; show where it came from
//	pass MS TYPE ID SCRIPT                         send a script with the headers of the message, at once or later
//	relay TYPE ID                                  pass the message on as it came, if it came from an ingress
//	copy TEXT                                      write a text with the headers and the timestamp of the message
//
// Our own SDKs also keep the contract of docs/internals/sdk.md, which contract_test.go checks without a broker:
//
//	id · time                                      show those of the message
//	at MS TYPE ID SCRIPT                           send a script for the date that is so long after the message's time
//	invalid · busy                                 refuse the message; ask for a pause of two seconds
//	request PATH · reply SCRIPT                    ask a service; reply, if there is a caller
//	forget · tombstone                             forget the address; write a tombstone for its id
//
// What a program shows goes to one Kafka topic an SDK, under the id of the address as key.
//
// The package test/harness/sdks lists and installs the SDKs.
package sdks
