// Lets a server on the Apache Flink StateFun SDK take many calls in one HTTP request, and tell
// the worker why a function has failed.
//
// This package must not require the SDK: npm installs a folder as a link, from which Node does not
// find the packages of the program.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");
const path = require("node:path");
const { performance } = require("node:perf_hooks");
const { setImmediate: turn } = require("node:timers/promises");
const { fileURLToPath } = require("node:url");
const { inspect, types } = require("node:util");
const { CONTENT_TYPE, readCalls, answerHead } = require("./frames.js");

// Functions that never wait keep the event loop busy. What is ready is written after about this many milliseconds of
// them, so that the worker goes on with the first answers while the last functions run.
const WRITE_AFTER = 4;

const FAILED = Buffer.from(
  "the function is not bound, or threw an error that the SDK hides: bind it with bind() of statefun-calls",
);

const UNWRITABLE = Buffer.from(
  "the function has ended, but the SDK cannot write its effects: check its delays, and that each serializer returns a Buffer",
);

// A worker retries a call many times a second, which would bury the rest of the log. Texts may
// differ for each id, so their number is limited too.
const HIDE_REPEATS_FOR = 60_000;
const MOST_PRINTED = 10;

// Causes can form a circle.
const MOST_CAUSES = 3;

// A worker looks for the file and line in the first 4 KiB of a text.
const MAX_ERROR_CHARACTERS = 1000;

/**
 * The answer of the running call. The SDK gives a function nothing that leads to its request, and
 * the address would not do: a retry can overlap with the call that it repeats.
 * @type {AsyncLocalStorage<Answer>}
 */
const answers = new AsyncLocalStorage();

// The storage slows down every promise of the process, so a program without bind does not use it.
let anyBound = false;

/**
 * @typedef {import("node:http").IncomingMessage} Request
 * @typedef {import("node:http").ServerResponse} Response
 * @typedef {import("./index").Functions} Functions
 * @typedef {{ status: number, body: Uint8Array }} Answer
 * @typedef {import("apache-flink-statefun").FunctionOpts} Spec
 */

/** index.d.ts describes it. */
class InvalidMessage extends Error {
  name = "InvalidMessage";
}

/**
 * Binds a function so that its errors are seen before the SDK drops them. index.d.ts describes it.
 * @param {{ bind(spec: Spec): void }} statefun
 * @param {Spec} spec
 */
function bind(statefun, { typename, specs, fn }) {
  if (typeof fn !== "function") {
    throw new TypeError(`${typename} has no function: give it as fn`);
  }
  if (types.isGeneratorFunction(fn)) {
    throw new TypeError(`${typename} is a generator, so its code would never run: use context.send in place of yield`);
  }
  anyBound = true;
  const isNew = newFailures();
  statefun.bind({
    typename,
    specs,
    async fn(context, message) {
      const answer = answers.getStore(); // none behind the SDK's own handler
      try {
        await fn(context, message);
        if (answer) {
          answer.body = UNWRITABLE; // stays only if the SDK fails after all
        }
      } catch (error) {
        if (answer && error instanceof InvalidMessage) {
          Object.assign(answer, { status: 422, body: Buffer.from(error.message) });
        } else {
          const text = describe(error);
          if (isNew(text)) {
            console.error("function %s failed for the id %j (repeats are hidden for up to a minute):", typename, context.self.id, error);
          }
          Object.assign(answer ?? {}, { body: Buffer.from(text) });
        }
        throw error; // so that the SDK drops the effects of the call
      }
    },
  });
}

/** Returns a function that tells whether a failure with this text is to be printed. */
function newFailures() {
  const seen = new Set();
  let end = -Infinity;
  return (/** @type {string} */ text) => {
    if (performance.now() >= end) {
      seen.clear();
      end = performance.now() + HIDE_REPEATS_FOR;
    }
    if (seen.has(text) || seen.size >= MOST_PRINTED) {
      return false;
    }
    seen.add(text);
    return true;
  };
}

/**
 * What a function has thrown, which need not be an Error, and where. It is one line, because the
 * worker's tables show only the first.
 * @param {unknown} error
 */
function describe(error) {
  const text = withCauses(error, MOST_CAUSES).replace(/\s+/g, " ").slice(0, MAX_ERROR_CHARACTERS);
  return isError(error) ? text + placeOf(error) : text;
}

/**
 * Node's own errors often say nothing themselves: "fetch failed" has a cause, and a refused
 * connection is an AggregateError without a message.
 * @param {unknown} error
 * @param {number} most
 * @returns {string}
 */
function withCauses(error, most) {
  if (!isError(error)) {
    return inspect(error, { breakLength: Infinity });
  }
  const name = error.name === "Error" ? error.constructor.name : error.name; // A subclass inherits the name.
  const cause = error instanceof AggregateError ? error.errors[0] : error.cause;
  // Another object as a cause can be a whole request, with its secrets.
  return [name, error.message, most > 0 && isError(cause) && withCauses(cause, most - 1)].filter(Boolean).join(": ");
}

/**
 * @param {unknown} value
 * @returns {value is Error}
 */
function isError(value) {
  return value instanceof Error || types.isNativeError(value);
}

/**
 * The innermost line of the program's own code, in the form that workers keep when they shorten a
 * text. It is empty if the stack has none.
 * @param {Error} error
 */
function placeOf(error) {
  const stack = String(error.stack).replace(error.message, ""); // which may quote another stack
  const frames = stack.matchAll(/^ +at (?:async )?(?:(.+?) \()?(.+):(\d+):\d+\)?$/gm);
  for (const [, name = "anonymous", source, line] of frames) {
    const file = source.startsWith("file:///") ? fileURLToPath(source) : source;
    if (path.isAbsolute(file) && file !== __filename && !file.split(path.sep).includes("node_modules")) {
      const word = (/** @type {string} */ text) => text.replace(/[()\s]/g, "_");
      return ` (${word(path.relative("", file)).slice(-120)}:${line} in ${word(name).slice(0, 80)})`;
    }
  }
  return "";
}

/**
 * A request handler for Node's http server and for Express. index.d.ts describes it.
 * @param {Functions} statefun
 */
function manyCalls(statefun) {
  return async (/** @type {Request} */ request, /** @type {Response} */ response) => {
    response.setHeader("Statefun-Calls", "1"); // tells the worker that it may send many calls in a request
    const [type] = (request.headers["content-type"] || "").split(";");
    if (type.trim().toLowerCase() !== CONTENT_TYPE) {
      const { status, body } = await call(statefun, request);
      const answerType = status === 200 ? "application/octet-stream" : "text/plain; charset=utf-8";
      response.writeHead(status, { "Content-Type": answerType, "Content-Length": body.length });
      response.end(body);
      return;
    }
    let calls;
    try {
      const pieces = [];
      for await (const piece of request) {
        pieces.push(piece);
      }
      calls = readCalls(Buffer.concat(pieces));
    } catch (error) {
      response.writeHead(400, { "Content-Type": "text/plain; charset=utf-8" });
      response.end(error instanceof Error ? error.message : String(error));
      return;
    }
    // The last header keeps nginx from holding quick answers back behind a slow one.
    response.writeHead(200, { "Content-Type": CONTENT_TYPE, "X-Accel-Buffering": "no" });
    await run(statefun, calls, response);
    response.end();
  };
}

/**
 * Runs all calls and writes each answer as soon as it is there; those that are ready together go into one write.
 * @param {Functions} statefun
 * @param {Map<number, Buffer>} calls
 * @param {Response} response
 */
async function run(statefun, calls, response) {
  /** @type {Uint8Array[]} */
  let ready = [];
  const write = () => {
    if (ready.length > 0 && !response.destroyed) {
      response.write(Buffer.concat(ready));
    }
    ready = [];
  };
  const waiting = [...calls];
  const running = [];
  for (let atOnce = 1; waiting.length > 0; ) {
    const began = performance.now();
    for (const [number, message] of waiting.splice(0, atOnce)) {
      running.push(
        call(statefun, [message]).then(({ status, body }) => {
          if (ready.length === 0) {
            setImmediate(write);
          }
          ready.push(answerHead(number, status, body.length), body);
        }),
      );
    }
    await turn(); // each of them runs until it waits for something
    atOnce = performance.now() - began < WRITE_AFTER / 2 ? atOnce * 2 : Math.max(1, atOnce >> 1);
  }
  await Promise.all(running);
  write();
}

/**
 * Gives the SDK a call as if it were a request of its own: its handle needs no more of a request and a response.
 * @param {Functions} statefun
 * @param {Request | Buffer[]} request
 */
async function call(statefun, request) {
  /** @type {Answer} */
  const answer = { status: 500, body: FAILED };
  const response = {
    writeHead: (/** @type {number} */ status) => {
      if (status !== 500) {
        answer.status = status; // The SDK answers 500 for an invalid message too.
      }
    },
    end: (/** @type {Uint8Array | undefined} */ body) => {
      answer.body = body || answer.body;
    },
  };
  const handle = () => statefun.handle(request, response);
  await (anyBound ? answers.run(answer, handle) : handle());
  return answer;
}

module.exports = { manyCalls, bind, InvalidMessage };
