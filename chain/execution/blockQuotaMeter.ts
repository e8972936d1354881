/**
 * Enforces the members' caps (quotas) within one block: who pays for a transaction, and whether it may run [M1] [M2].
 */
import { BILL_VOUCHERS_MAX, billMessage, decodeUsageBill, type Voucher } from "../block/usageBill.ts";
import type { Block } from "../block/block.ts";
import { type Caps, getUsageCaps } from "../producers/usageCaps.ts";
import { isMember, type ProducerSets } from "../producers/producerSets.ts";
import { type CapAccount, type Cost, restoreCapAccounts } from "./capAccounts.ts";

export interface Billing {
  readonly producer: string;
  readonly parent: Block;
  /** The block that is validated; absent while a block is being built. */
  readonly block?: Block;
}

export interface BillRefusal {
  readonly code: "NOT_VOUCHED" | "CAP_REACHED" | "BLOCK_FULL";
  readonly detail: string;
}

export class BlockQuotaMeter {
  readonly #producer: string;
  readonly #sets: ProducerSets;
  readonly #caps: Caps;
  readonly #accounts: ReadonlyMap<number, CapAccount>;
  /** For each quota account, the time from the block's start until its usage is below the quota again, ms. */
  readonly waitsMs: ReadonlyMap<number, number>;
  /**
   * The vouchers (signed statements of who pays) in a received block, keyed by the ids of the transactions that they
   * pay for.
   */
  readonly #declaredVouchers = new Map<string, Voucher>();
  /**
   * The vouchers (signed statements of who pays) used in this block so far, each with a bitmask of the transactions
   * that it pays for.
   */
  readonly #redeemedVouchers = new Map<Voucher, number>();

  constructor(
    { producer, parent, block }: Billing,
    { sets, setsBefore }: Readonly<Record<"sets" | "setsBefore", ProducerSets>>,
    time: number,
  ) {
    this.#producer = producer;
    this.#sets = sets;
    this.#caps = getUsageCaps(sets);
    this.#accounts = restoreCapAccounts(this.#caps, { block: parent, sets: setsBefore }, time);
    this.waitsMs = new Map([...this.#accounts].map(([number, account]) => [number, account.computeWaitMs()]));
    for (const { voucher, paid } of decodeUsageBill(block?.bill).vouchers)
      for (const [bit, id] of voucher.ids.entries()) if (paid & (1 << bit)) this.#declaredVouchers.set(id, voucher);
  }

  /**
   * Checks that a submitted transaction's voucher is valid and that its payer has quota left; undefined if the
   * transaction may run.
   */
  findQuotaRefusal(id: string, voucher = this.#declaredVouchers.get(id)): BillRefusal | undefined {
    if (voucher !== undefined && !(isMember(this.#sets, voucher.signer) && voucher.ids.includes(id)))
      return { code: "NOT_VOUCHED", detail: "no producer has signed its voucher" };
    const payer = voucher?.signer ?? this.#producer;
    const cap = this.#caps.get(payer);
    if (cap !== undefined && this.#accounts.get(cap.account)?.computeWaitMs() !== 0)
      return { code: "CAP_REACHED", detail: `producer ${payer} has used its cap` };
    if (
      this.#isVoucherRequired(voucher) &&
      !this.#redeemedVouchers.has(voucher) &&
      this.#redeemedVouchers.size === BILL_VOUCHERS_MAX
    )
      return { code: "BLOCK_FULL", detail: `the block has ${BILL_VOUCHERS_MAX} vouchers` };
    return undefined;
  }

  /**
   * Adds an executed transaction's voucher (the signed statement of who pays) to the block's billing record, if it is
   * required there.
   */
  recordVoucher(id: string, voucher = this.#declaredVouchers.get(id)): void {
    if (this.#isVoucherRequired(voucher))
      this.#redeemedVouchers.set(voucher, (this.#redeemedVouchers.get(voucher) ?? 0) | (1 << voucher.ids.indexOf(id)));
  }

  /** Finds the quota account that pays for a submitted transaction; undefined if the payer has no quota. */
  findPayerAccount(id: string, voucher = this.#declaredVouchers.get(id)): number | undefined {
    return this.#caps.get(voucher?.signer ?? this.#producer)?.account;
  }

  /**
   * Whether the block must include this voucher: only if its signer and the block's producer are under different
   * quotas.
   */
  #isVoucherRequired(voucher: Voucher | undefined): voucher is Voucher {
    return voucher !== undefined && this.#caps.get(voucher.signer) !== this.#caps.get(this.#producer);
  }

  charge(account: number, cost: Cost): void {
    this.#accounts.get(account)?.charge(cost);
  }

  /** Encodes the block's billing record (vouchers and quota usage); undefined if it is empty. */
  encode(): Uint8Array | undefined {
    const vouchers = [...this.#redeemedVouchers].map(([voucher, paid]) => ({ voucher, paid }));
    const uses = [...this.#accounts].flatMap(([account, { used }]) =>
      used.steps + used.bytes === 0 ? [] : { account, ...used },
    );
    return vouchers.length + uses.length === 0 ? undefined : billMessage.encode({ vouchers, uses });
  }
}
