/** An application whose payments reserve money, in five versions that keep it in three units. */
import { z } from "zod";
import { accounts, allow, approvedBy, convertReservations, keepRequests } from "cairn-ledger/accounts/v2";
import { application, type Collection, collection, fail } from "cairn-ledger/application";
import { type Flag, FLAGS, isTroubledBy, PETTY_EUROS, TOTAL_EUROS } from "./books.ts";

const PER_EURO = { euros: 1, cents: 100, mills: 1_000 };
type Unit = keyof typeof PER_EURO;
type Money = Partial<Record<Unit, number>>;
const UNITS: Record<number, Unit> = { 1: "euros", 2: "euros", 3: "cents", 4: "cents", 5: "mills" };
/** Entries between `free` and `held`. They make a migration run in the background, and convert those two apart. */
const FILLERS = 600;

const describePayment = (eurosMax: number) =>
  z.object({ euros: z.int().max(eurosMax), payee: z.string(), until: z.int() });
const toEuros = (amount: number, version: number): number => amount / PER_EURO[UNITS[version]!];

function define(name: string, inbox: boolean, version: number) {
  const unit = UNITS[version]!;
  const add = (money: Collection<Money>, key: string, euros: number): void =>
    money.set(key, { [unit]: money.get(key)![unit]! + euros * PER_EURO[unit] });
  const isTroubled = (flags: { has(key: string): boolean }, flag: Flag, euros: number): boolean =>
    flags.has(flag) && isTroubledBy(flag, euros);
  return application(name, { money: collection<Money>(), flags: collection<true>() })
    .use(accounts({ roles: ["clerk"], inbox: inbox as true }))
    .genesis(z.object({}), (_, { money }) => {
      for (const key of ["free", "held", "paid", ...Array.from({ length: FILLERS }, (_, at) => `g${at}`)])
        money.set(key, { euros: key === "free" ? TOTAL_EUROS : 0 });
    })
    .operation("flag", z.object({ name: z.enum(FLAGS), isUp: z.boolean() }), allow(), (flag, { flags }) =>
      flag.isUp ? flags.set(flag.name, true) : flags.delete(flag.name),
    )
    .operation(
      "pay",
      // The second version refuses some of the requests that it keeps.
      describePayment(version === 1 ? 100 : 60),
      approvedBy(
        ({ euros, payee }, { flags }) => {
          if (isTroubled(flags, "closed", euros)) fail("CLOSED", "the treasury is closed");
          const count = isTroubled(flags, "strict", euros) ? 2 : 1;
          return euros <= PETTY_EUROS
            ? { role: "clerk" }
            : [{ role: "clerk" }, { organisation: payee, role: "admin", count }];
        },
        {
          deadline: ({ until }) => until,
          reserve({ euros }, { money }) {
            add(money, "free", -euros);
            add(money, "held", euros);
            return euros * PER_EURO[unit];
          },
          release(reserved, { money, flags }) {
            const euros = toEuros(reserved, version);
            add(money, "free", euros);
            if (isTroubled(flags, "stuck", euros)) fail("STUCK", "the drawer is stuck");
            add(money, "held", -euros);
          },
        },
      ),
      (_, { money }, { reserved }) => {
        add(money, "held", -toEuros(reserved, version));
        add(money, "paid", toEuros(reserved, version));
      },
    )
    .query("books", z.object({}), (_, { money, operationRequests, requestInputs, unreleasedRequests }) => ({
      ...Object.fromEntries(["free", "held", "paid"].map((key) => [key, toEuros(money.get(key)![unit]!, version)])),
      waiting: Array.from(requestInputs.entries(), ([request, { input, reservation }]) => {
        const { operation, requester, expiresAt } = operationRequests.get(request) as Record<string, unknown>;
        const reserved = reservation ? toEuros(reservation.value as number, reservation.version) : 0;
        return { request, operation, requester, input, expiresAt, reserved };
      }),
      unreleased: Array.from(unreleasedRequests.entries(), ([request, { reserved, reservedIn }]) => ({
        request,
        reserved: toEuros(reserved as number, reservedIn),
      })),
    }))
    .query("records", z.object({}), (_, { operationRequests }) =>
      Array.from(operationRequests.entries(), ([request, record]) => ({ request, ...record })),
    );
}

function defineVersions(name: string, inbox: boolean) {
  const next = (version: number) => define(name, inbox, version);
  const second = next(2).upgradeFrom(next(1), {}).use(keepRequests());
  const third = next(3)
    .upgradeFrom(second, { money: ({ euros }) => ({ cents: euros! * 100 }) })
    .use(convertReservations({ pay: (euros: number) => euros * 100 }))
    .use(keepRequests());
  const fourth = next(4).upgradeFrom(third, {});
  return next(5)
    .upgradeFrom(fourth, { money: ({ cents }) => ({ mills: cents! * 10 }) })
    .use(convertReservations({ pay: (cents: number) => cents * 10 }));
}

export const withInbox = defineVersions("withInbox", true);
export const withoutInbox = defineVersions("withoutInbox", false);
