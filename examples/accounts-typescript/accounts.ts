// An account adds up the payments of web clients, and answers with its balance.
import { createServer } from "node:http";
import { type Context, type Message, StateFun, messageBuilder } from "apache-flink-statefun";
import { InvalidMessage, bind, manyCalls } from "statefun-calls";

const PAYMENT = StateFun.jsonType<{ cents?: unknown }>("example/Payment");
const BALANCE = StateFun.jsonType<{ balance: number }>("example/Balance");

// Types are not checked at run time. Any other error than InvalidMessage would be retried, and
// hold up the later payments of the account.
function centsOf(message: Message): number {
  let cents: unknown;
  try {
    cents = message.as(PAYMENT)?.cents;
  } catch {
    throw new InvalidMessage("the payment is not JSON");
  }
  if (typeof cents !== "number" || !Number.isSafeInteger(cents)) {
    throw new InvalidMessage("cents: want a whole number");
  }
  return cents;
}

function account(context: Context, message: Message): void {
  const balance: number = (context.storage.account?.balance ?? 0) + centsOf(message);
  context.storage.account = { balance };
  if (context.caller) {
    const { typename, id } = context.caller;
    context.send(messageBuilder({ typename, id, value: { balance }, valueType: BALANCE }));
  }
}

const statefun: StateFun = new StateFun();
bind(statefun, { typename: "example/account", fn: account, specs: [{ name: "account", type: BALANCE }] });
createServer(manyCalls(statefun)).listen(Number(process.env.PORT ?? 8000), "127.0.0.1");
