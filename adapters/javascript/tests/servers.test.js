// What a worker sees of each server that the adapter is for.
"use strict";

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const http = require("node:http");
const os = require("node:os");
const path = require("node:path");
const { afterEach, beforeEach, describe, it } = require("node:test");
const express = require("express");
const { StateFun, egressMessageBuilder, messageBuilder } = require("apache-flink-statefun");
const { Address, FromFunction, ToFunction, TypedValue } = require("apache-flink-statefun/dist/generated/request-reply_pb");
const { InvalidMessage, bind, manyCalls } = require("../index.js");

const BEGINNING = Buffer.from([0, 0x53, 0x46, 1]);
const MANY = "application/x-statefun-calls";
const PLAIN = "application/octet-stream";

/** A ToFunction with a text. */
function call(text, kind = "echo") {
  const argument = new TypedValue();
  argument.setTypename("io.statefun.types/string");
  argument.setHasValue(true);
  argument.setValue(StateFun.stringType().serialize(text));
  const invocation = new ToFunction.Invocation();
  invocation.setArgument(argument);
  const target = new Address();
  target.setNamespace("test");
  target.setType(kind);
  target.setId("id");
  const batch = new ToFunction.InvocationBatchRequest();
  batch.setTarget(target);
  batch.addInvocations(invocation);
  const to = new ToFunction();
  to.setInvocation(batch);
  return Buffer.from(to.serializeBinary());
}

/** The text that a function wrote, from its FromFunction. */
function textOf(answer) {
  const [egress] = FromFunction.deserializeBinary(answer).getInvocationResult().getOutgoingEgressesList();
  return StateFun.stringType().deserialize(Buffer.from(egress.getArgument().getValue_asU8()));
}

function numbers(...values) {
  const bytes = Buffer.alloc(4 * values.length);
  values.forEach((value, i) => bytes.writeUInt32BE(value, 4 * i));
  return bytes;
}

/** The body of a request with these calls: pairs of a number and a message. */
function bodyOf(calls) {
  return Buffer.concat([BEGINNING, ...calls.flatMap(([number, message]) => [numbers(number, message.length), message])]);
}

/** The answers as they come: number, status and what follows. */
async function* answers(response) {
  let bytes = Buffer.alloc(0);
  for await (const piece of response) {
    bytes = Buffer.concat([bytes, piece]);
    while (bytes.length >= 12 && bytes.length >= 12 + bytes.readUInt32BE(8)) {
      const end = 12 + bytes.readUInt32BE(8);
      yield [bytes.readUInt32BE(0), bytes.readUInt32BE(4), bytes.subarray(12, end)];
      bytes = bytes.subarray(end);
    }
  }
  assert.equal(bytes.length, 0, "the body ends within an answer");
}

async function textFrom(response) {
  const pieces = [];
  for await (const piece of response) {
    pieces.push(piece);
  }
  return Buffer.concat(pieces).toString();
}

const servers = {
  "Node's http server": (statefun) => http.createServer(manyCalls(statefun)),
  Express: (statefun) => http.createServer(express().post("/statefun", manyCalls(statefun))),
};

// What the function test/failing throws, by the text that it gets.
const mistakes = {
  error() {
    throw new RangeError("no such plan");
  },
  library: () => StateFun.jsonType("test/json").deserialize(Buffer.from("{")),
  long() {
    throw new Error("€".repeat(10000));
  },
  caused() {
    throw new TypeError("fetch failed", { cause: new AggregateError([new Error("refused", { cause: { token: 1 } })]) });
  },
  circle() {
    const error = new Error("again");
    throw Object.assign(error, { cause: error });
  },
  lines() {
    throw new (class NoPlan extends Error {})("\nfirst\n  second");
  },
  object: () => Promise.reject({ code: 7 }),
  nothing: () => Promise.reject(),
  invalid() {
    throw new InvalidMessage("cents: it is below zero");
  },
};

// npm installs the path of a checkout as a link, and the checkout has no node_modules.
it("loads where the SDK cannot be found", (t) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), "statefun-calls-"));
  t.after(() => fs.rmSync(folder, { recursive: true }));
  for (const file of require("../package.json").files) {
    fs.copyFileSync(path.join(__dirname, "..", file), path.join(folder, file));
  }
  execFileSync(process.execPath, ["--input-type=module", "-e", 'import { manyCalls } from "./index.js"'], { cwd: folder });
});

it("refuses to bind without a function", () => {
  assert.throws(() => bind(new StateFun(), { typename: "test/none" }), /test\/none has no function/);
});

it("refuses to bind a generator", () => {
  for (const fn of [function* () {}, async function* () {}]) {
    assert.throws(() => bind(new StateFun(), { typename: "test/lazy", fn }), /test\/lazy is a generator/);
  }
});

it("prints ten failures of a function in a minute", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const printed = t.mock.method(console, "error", () => {});
  const statefun = new StateFun();
  bind(statefun, { typename: "test/echo", fn: (_, message) => Promise.reject(message.asString()) });
  for (const expected of [10, 20]) {
    for (let n = 0; n < 15; n++) {
      await statefun.handler()([call(`${n}`)], { writeHead() {}, end() {} });
    }
    assert.equal(printed.mock.callCount(), expected);
    now += 60_000;
  }
});

it("prints errors behind the SDK's own handler, which cannot answer 422", async (t) => {
  const printed = t.mock.method(console, "error", () => {});
  const statefun = new StateFun();
  bind(statefun, { typename: "test/echo", fn: mistakes.invalid });
  const writeHead = t.mock.fn();
  await statefun.handler()([call("")], { writeHead, end() {} });
  assert.deepEqual([writeHead.mock.calls[0].arguments[0], printed.mock.callCount()], [500, 1]);
});

for (const [name, create] of Object.entries(servers)) {
  describe(name, () => {
    let statefun, server, agent, begun, release, waited;

    beforeEach(async () => {
      begun = [];
      const released = new Promise((resolve) => (release = resolve));
      let ended;
      waited = new Promise((resolve) => (ended = resolve)); // a function that was held back has ended
      statefun = new StateFun();
      const write = (context, text) =>
        context.send(egressMessageBuilder({ typename: "test/out", value: text, valueType: StateFun.stringType() }));
      statefun.bind({
        typename: "test/echo",
        async fn(context, message) {
          const text = message.asString();
          begun.push(text.slice(0, 10));
          if (text === "wait") {
            await released;
          }
          if (text === "throw") {
            throw new Error("no such customer");
          }
          write(context, text);
          if (text === "wait") {
            ended();
          }
        },
      });
      statefun.bind({ typename: "test/blocking", fn: (context, message) => write(context, message.asString()) });
      server = create(statefun);
      server.keepAliveTimeout = 0; // on a busy machine it would close a connection that the client is about to use
      agent = new http.Agent({ keepAlive: true });
      await new Promise((listening) => server.listen(0, "127.0.0.1", listening));
    });

    afterEach(async () => {
      agent.destroy();
      await new Promise((closed) => server.close(closed));
    });

    function post(body, type = MANY) {
      return new Promise((resolve, reject) => {
        const headers = { "Content-Type": type, "Content-Length": body.length };
        http
          .request({ port: server.address().port, host: "127.0.0.1", path: "/statefun", method: "POST", headers, agent })
          .on("response", resolve)
          .on("error", reject)
          .end(body);
      });
    }

    /** Sends calls in one request and gives their answers by their numbers. */
    async function ask(calls) {
      const response = await post(bodyOf(calls));
      assert.deepEqual([response.statusCode, response.headers["content-type"]], [200, MANY]);
      const got = new Map();
      for await (const [number, status, rest] of answers(response)) {
        assert(!got.has(number), `call ${number} is answered twice`);
        got.set(number, [status, rest]);
      }
      assert.equal(got.size, calls.length);
      return got;
    }

    it("gives each call its own answer", async () => {
      const all = [7, 0, 4294967295, ...Array.from({ length: 250 }, (_, i) => 100 + i)];
      const got = await ask(all.map((n) => [n, call(`text ${n}`, n % 2 ? "blocking" : "echo")]));
      for (const n of all) {
        assert.deepEqual([got.get(n)[0], textOf(got.get(n)[1])], [200, `text ${n}`]);
      }
    });

    it("does not hold other calls back behind a slow one", async () => {
      const stream = answers(await post(bodyOf([[1, call("wait")], [2, call("a")], [3, call("b")]])));
      const first = [(await stream.next()).value[0], (await stream.next()).value[0]];
      assert.deepEqual(first.sort(), [2, 3]);
      release();
      assert.equal((await stream.next()).value[0], 1);
      assert((await stream.next()).done);
    });

    it("fails a function that throws alone", async () => {
      const got = await ask([[1, call("throw")], [2, call("a")], [3, call("a", "unknown")], [4, Buffer.from([255])]]);
      assert.deepEqual([1, 2, 3, 4].map((n) => got.get(n)[0]), [500, 200, 500, 500]);
      assert.match(got.get(1)[1].toString(), /threw an error/);
    });

    it("prints what a function throws, and tells the worker", async (t) => {
      t.mock.method(performance, "now", () => 0);
      const printed = t.mock.method(console, "error", () => {});
      bind(statefun, { typename: "test/failing", fn: (_, message) => mistakes[message.asString()]() });
      for (const [mistake, status, text] of [
        ["error", 500, /^RangeError: no such plan \(\S*servers.test.js:\d+ in Object.error\)$/],
        ["library", 500, /^SyntaxError: .* \(\S*servers.test.js:\d+ in Object.library\)$/],
        ["long", 500, /^Error: €{900,1000} \(\S+ in Object.long\)$/],
        ["caused", 500, /^TypeError: fetch failed: AggregateError: Error: refused \(\S+ in Object.caused\)$/],
        ["circle", 500, /^(Error: again:? ){4}\(/],
        ["lines", 500, /^NoPlan: first second \(\S+ in Object.lines\)$/],
        ["object", 500, /^{ code: 7 }$/],
        ["nothing", 500, /^undefined$/],
        ["invalid", 422, /^cents: it is below zero$/],
      ]) {
        printed.mock.resetCalls();
        const plain = await post(call(mistake, "failing"), PLAIN);
        const many = (await ask([[1, call(mistake, "failing")]])).get(1);
        assert.deepEqual([plain.statusCode, many[0]], [status, status], mistake);
        assert.match(await textFrom(plain), text);
        assert.match(many[1].toString(), text);
        assert.equal(printed.mock.callCount(), status === 500 ? 1 : 0, mistake);
      }
    });

    it("keeps the errors of overlapping calls of one address apart", async (t) => {
      t.mock.method(console, "error", () => {});
      let arrived = 0;
      let meet;
      const met = new Promise((resolve) => (meet = resolve));
      bind(statefun, {
        typename: "test/failing",
        async fn(_, message) {
          if (++arrived === 3) {
            meet();
          }
          await met;
          mistakes[message.asString()]?.();
        },
      });
      const got = await ask([[1, call("error", "failing")], [2, call("invalid", "failing")], [3, call("good", "failing")]]);
      assert.deepEqual([1, 2, 3].map((n) => got.get(n)[0]), [500, 422, 200]);
    });

    it("says so if the SDK fails after the function", async () => {
      const message = messageBuilder({ typename: "test/echo", id: "a", value: "a", valueType: StateFun.stringType() });
      bind(statefun, { typename: "test/failing", fn: (context) => context.sendAfter(1e30, message) });
      const response = await post(call("a", "failing"), PLAIN);
      assert.equal(response.statusCode, 500);
      assert.match(await textFrom(response), /the SDK cannot write its effects/);
    });

    it("names bind where the SDK hides an error", async () => {
      assert.match(await textFrom(await post(call("throw"), PLAIN)), /bind\(\) of statefun-calls/);
    });

    it("answers a plain call of a function that the SDK's bind has bound", async () => {
      const response = await post(call("a"), PLAIN);
      assert.deepEqual([response.statusCode, response.headers["content-type"]], [200, PLAIN]);
      assert.equal(textOf(Buffer.concat(await response.toArray())), "a");
    });

    it("runs nothing of a malformed request", async () => {
      const good = bodyOf([[1, call("a")]]);
      const malformed = {
        empty: Buffer.alloc(0),
        "other beginning": Buffer.concat([Buffer.from([0, 0x53, 0x46, 2]), good.subarray(4)]),
        "message cut off": good.subarray(0, -1),
        "head cut off": Buffer.concat([good, Buffer.from([0, 0, 0, 2, 0])]),
        "length beyond the end": Buffer.concat([BEGINNING, numbers(1, 4294967295), Buffer.from("a")]),
        "equal numbers": Buffer.concat([good, good.subarray(4)]),
        "257 calls": bodyOf(Array.from({ length: 257 }, (_, n) => [n, call("a")])),
        "more than 512 KiB": bodyOf([[1, call("a")], [2, Buffer.alloc(512 << 10)]]),
      };
      for (const [what, body] of Object.entries(malformed)) {
        const response = await post(body);
        assert.equal(response.statusCode, 400, what);
        assert.notEqual(await textFrom(response), "", what);
      }
      assert.deepEqual(begun, []);
    });

    it("takes a request without calls", async () => {
      await ask([]);
    });

    it("takes empty and large messages", async () => {
      const large = "ä".repeat(200000);
      const got = await ask([[1, call("")], [2, call(large)], [3, Buffer.alloc(0)]]);
      assert.equal(textOf(got.get(1)[1]), "");
      assert.equal(textOf(got.get(2)[1]), large);
      assert.equal(got.get(3)[0], 500); // it names no function
    });

    it("tells in answers to plain calls that many may come", async () => {
      for (const [text, status] of [["a", 200], ["throw", 500]]) {
        const response = await post(call(text), PLAIN);
        assert.deepEqual([response.statusCode, response.headers["statefun-calls"]], [status, "1"]);
        await textFrom(response);
      }
    });

    it("lets functions end when the worker has gone", async () => {
      const response = await post(bodyOf([[1, call("wait")], [2, call("a")]]));
      await answers(response).next();
      response.destroy();
      await ask([[1, call("b")]]); // comes after the end of the other connection
      release();
      await waited;
      assert.equal(textOf((await ask([[1, call("b")]])).get(1)[1]), "b");
    });
  });
}
