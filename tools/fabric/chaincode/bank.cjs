// The bank as chaincode. tools/bench/ledgers/cairn.ts has the same bank as an application of Cairn.
const { Contract } = require("fabric-contract-api");

function demand(condition, code) {
  if (!condition) throw new Error(code);
}
const isName = (text) => typeof text === "string" && text.length > 0 && text.length <= 64;
const isAmount = (number) => Number.isSafeInteger(number) && number > 0;
// Fabric keeps roles in certificates, so this check reads no state.
const demandRole = ({ clientIdentity }) => demand(clientIdentity.getID().includes("OU=client"), "NO_ROLE");
const put = ({ stub }, key, value) => stub.putState(key, Buffer.from(JSON.stringify(value)));
async function get({ stub }, key) {
  const bytes = await stub.getState(key);
  return bytes.length > 0 ? JSON.parse(Buffer.from(bytes).toString()) : undefined;
}

class Bank extends Contract {
  async open(context, input) {
    demandRole(context);
    const { ids, amount } = JSON.parse(input);
    demand(ids.every(isName) && isAmount(amount), "BAD_INPUT");
    for (const id of ids) await put(context, id, amount);
  }

  async transfer(context, input) {
    demandRole(context);
    const { from, to, amount } = JSON.parse(input);
    demand(isName(from) && isName(to) && isAmount(amount), "BAD_INPUT");
    const source = await get(context, from);
    const target = await get(context, to);
    demand(source !== undefined && target !== undefined, "NO_BALANCE");
    demand(from !== to && source >= amount, "REFUSED");
    await put(context, from, source - amount);
    await put(context, to, target + amount);
  }

  async balance(context, input) {
    return JSON.stringify((await get(context, JSON.parse(input).id)) ?? null);
  }

  async page({ stub }, input) {
    const { after } = JSON.parse(input);
    const entries = [];
    // All characters of the ids sort between "!" and "~".
    for await (const { key, value } of stub.getStateByRangeWithPagination(`${after}!`, "~", 2000))
      entries.push([key, JSON.parse(Buffer.from(value).toString())]);
    return JSON.stringify(entries);
  }
}

exports.contracts = [Bank];
