// Compiled only: the types fit those of the SDK, of Node and of Express.
import http from "node:http";
import { type Context, type Message, StateFun } from "apache-flink-statefun";
import express from "express";
import { InvalidMessage, bind, manyCalls } from "../index";

const statefun = new StateFun();
http.createServer(manyCalls(statefun));
express().post("/statefun", manyCalls(statefun));

bind(statefun, {
  typename: "test/typed",
  fn(context: Context, message: Message): void {
    throw new InvalidMessage(`${context.self.id} takes no ${message.valueTypeName}`);
  },
});
// @ts-expect-error: the SDK's type of a function holds here too.
bind(statefun, { typename: "test/wrong", fn: (count: number): void => void count });
