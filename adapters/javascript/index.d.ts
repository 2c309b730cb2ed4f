import type { IncomingMessage, ServerResponse } from "node:http";

/** The part of the SDK's class StateFun that is used. */
export interface Functions {
  handle(request: unknown, response: unknown): Promise<void>;
}

/**
 * A request handler for the functions that are bound to the SDK's StateFun. It takes plain StateFun calls and requests
 * of many calls.
 *
 *     http.createServer(manyCalls(statefun)).listen(8000);
 *     app.post("/statefun", manyCalls(statefun)); // Express
 */
export function manyCalls(statefun: Functions): (request: IncomingMessage, response: ServerResponse) => Promise<void>;

/**
 * Takes the place of `statefun.bind(spec)`. What the function throws is printed with its stack, and
 * the handler of `manyCalls` passes its text, file and line on to the worker.
 *
 *     bind(statefun, { typename: "example/account", fn: account });
 */
export function bind<S extends { bind(spec: never): void }>(statefun: S, spec: Parameters<S["bind"]>[0]): void;

/**
 * Thrown by a function whose message is at fault, so that calling again with it is of no use. With
 * `bind` and `manyCalls`, the call is answered with status 422.
 */
export class InvalidMessage extends Error {
  /** The reason is one line that names the field and the cause. A web client gets to read it. */
  constructor(reason: string);
}
