/**
 * Wrong passwords and codes cost time, on all replicas together. Each attempt is charged before anything is verified, by a compare-and-set:
 * however many guesses are sent at once to however many replicas, they are counted one after the other. Success takes the charge back.
 *
 * Four wrong attempts are free; from the fifth on the account waits 1 s, 2 s, 4 s … up to 15 minutes. Unknown names wait alike. Nobody can
 * close an account for good: pauses end, and whoever tries from an address where the user has a live session is counted apart from the rest
 * of the world, so that strangers' guesses do not keep an administrator out who is signed in somewhere at home.
 */

import { createHash } from 'node:crypto';
import { AppError } from '@quorate/core/errors/app-error';
import { clientNetworkOf } from '@quorate/kit/client-network';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import type { AccountPauseRow, AddressCountRow, ThrottleKeys, ThrottleState, ThrottleStore } from './throttle-store';

export type Attempt = {
  /** The name that was given; null where no account is meant (set-up). */
  readonly account: string | null;
  readonly from: string;
  /** The user has a live session from this address. */
  readonly isTrusted: boolean;
};
export type Charge = {
  /** Right: the account starts afresh. */
  readonly clear: (signal: AbortSignal) => Promise<void>;
  /** Neither right nor wrong: as if this attempt had not been. */
  readonly refund: (signal: AbortSignal) => Promise<void>;
};

export const FREE_FAILURES = 4;
const FIRST_PAUSE_MS = 1_000;
export const LONGEST_PAUSE_MS = 15 * 60_000;
export const ADDRESS_LIMIT = 20;
const ADDRESS_WINDOW_MS = 60_000;
/** Of competitors for one record; more at one moment are a flood. */
const MAX_CONFLICTS = 16;

/** How long the account waits after so many wrong attempts in a row. */
export const pauseAfter = (failures: number): number =>
  failures <= FREE_FAILURES ? 0 : Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** (failures - FREE_FAILURES - 1));

/** The record of an account, for everybody and for one trusted address; names are hashed, since they may be anything. */
export const pauseIdOf = (account: string): string => hash(account);
export const isPauseOf = (pauseId: string, account: string): boolean => pauseId.split('.')[0] === hash(account);

type ThrottleDeps = {
  readonly store: ThrottleStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
};

export const createThrottle = ({ store, clock, logger }: ThrottleDeps) => {
  /** Reads, decides and writes until nobody was faster. */
  const change = async (
    of: ThrottleKeys,
    decide: (state: ThrottleState) => Outcome,
    signal: AbortSignal,
  ): Promise<void> => {
    for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts += 1) {
      const before = await store.read(of, signal);
      if (await store.write(of, { before, ...decide(before) }, { signal })) return;
    }
    throw new AppError('RATE_LIMITED', {
      message: 'too many concurrent sign-in attempts',
      data: { retryAfterSeconds: 1 },
    });
  };
  return {
    /** Charges one attempt. Throws SIGN_IN_LOCKED or RATE_LIMITED with data.retryAfterSeconds. */
    charge: async (attempt: Attempt, signal: AbortSignal): Promise<Charge> => {
      const of = keysOf(attempt);
      const mine = randomHex(8);
      let earlier: AccountPauseRow | null = null;
      await change(
        of,
        (state) => {
          const nowMs = clock.now();
          earlier = state.account?.value ?? null;
          refuseAddress(state.address?.value ?? null, nowMs);
          refuseAccount(earlier, nowMs);
          return {
            address: countAddress(state.address?.value ?? null, nowMs, mine),
            account: of.accountId === null ? null : countFailure(earlier, nowMs, mine),
          };
        },
        signal,
      );
      // Without the name: people type their password there by mistake.
      if (pauseAfter(failuresOf(earlier) + 1) > 0)
        logger.warn({ from: attempt.from, failures: failuresOf(earlier) + 1 }, 'repeated failed sign-in attempts');
      const undo = (account: (now: AccountPauseRow | null) => AccountPauseRow | null) => (at: AbortSignal) =>
        change(
          of,
          (state) => ({
            address: uncount(state.address?.value ?? null),
            account: of.accountId === null ? null : account(state.account?.value ?? null),
          }),
          at,
        );
      return {
        clear: undo(() => null),
        refund: undo((now) =>
          now?.attempt === mine ? earlier : now && { ...now, failures: Math.max(0, now.failures - 1) },
        ),
      };
    },
    /** Opens the account for everybody, now. `pauseIds`: of all its records. */
    unlock: (pauseIds: readonly string[], signal: AbortSignal): Promise<void> => store.clear(pauseIds, { signal }),
  };
};
export type Throttle = ReturnType<typeof createThrottle>;
type Outcome = { readonly account: AccountPauseRow | null; readonly address: AddressCountRow | null };

const keysOf = ({ account, from, isTrusted }: Attempt): ThrottleKeys => {
  const address = hash(clientNetworkOf(from));
  return {
    addressId: address,
    accountId: account === null ? null : isTrusted ? `${hash(account)}.${address}` : hash(account),
  };
};

const failuresOf = (row: AccountPauseRow | null): number => row?.failures ?? 0;

const refuseAccount = (row: AccountPauseRow | null, nowMs: number): void => {
  const leftMs = Math.min((row?.blockedUntilMs ?? 0) - nowMs, LONGEST_PAUSE_MS);
  if (leftMs <= 0) return;
  const retryAfterSeconds = Math.ceil(leftMs / 1_000);
  throw new AppError('SIGN_IN_LOCKED', {
    message: `too many failed sign-in attempts; try again in ${retryAfterSeconds} s`,
    data: { retryAfterSeconds },
  });
};

const refuseAddress = (row: AddressCountRow | null, nowMs: number): void => {
  if (row === null || row.count < ADDRESS_LIMIT || nowMs - row.sinceMs >= ADDRESS_WINDOW_MS) return;
  const leftMs = Math.min(ADDRESS_WINDOW_MS, row.sinceMs + ADDRESS_WINDOW_MS - nowMs);
  const retryAfterSeconds = Math.ceil(leftMs / 1_000);
  throw new AppError('RATE_LIMITED', {
    message: `too many failed sign-in attempts from this IP address; try again in ${retryAfterSeconds} s`,
    data: { retryAfterSeconds },
  });
};

const countFailure = (row: AccountPauseRow | null, nowMs: number, attempt: string): AccountPauseRow => {
  const failures = failuresOf(row) + 1;
  return { v: 1, failures, blockedUntilMs: nowMs + pauseAfter(failures), atMs: nowMs, attempt };
};

const countAddress = (row: AddressCountRow | null, nowMs: number, attempt: string): AddressCountRow =>
  row === null || nowMs - row.sinceMs >= ADDRESS_WINDOW_MS
    ? { v: 1, count: 1, sinceMs: nowMs, attempt }
    : { ...row, count: row.count + 1, attempt };

const uncount = (row: AddressCountRow | null): AddressCountRow | null =>
  row === null || row.count <= 1 ? null : { ...row, count: row.count - 1 };

const hash = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32);
