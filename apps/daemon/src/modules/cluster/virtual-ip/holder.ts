/**
 * Takes the address of the cluster when nobody has it, keeps it, and lets it go. One thing at a time, in an order that is the whole proof: the guard before the cluster is
 * asked, the address after it has agreed; and on the way out the address before the lease.
 */
import { isAppError, toAppError } from '@quorate/core/errors/app-error';
import { type AddressHands, GONE_WITHIN_SECONDS, LIFETIME_SECONDS } from '@quorate/host/virtual-address';
import { withTimeout } from '@quorate/kit/abort';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { Fence, Held } from '../../../platform/store/held-key';
import type { ActiveStore } from './store';

export type HolderDeps = {
  readonly name: string;
  readonly store: Pick<ActiveStore, 'end' | 'get' | 'take'>;
  readonly hands: AddressHands;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** Whether this replica is to have it. */
  readonly isWilling: () => boolean;
  /** Resolves when it is this replica's turn to take what is free. */
  readonly untilTurn?: (signal: AbortSignal) => Promise<void>;
  readonly onTaken: () => void;
  /** Before the address is given up of its own accord: ends what is under way at it. */
  readonly seeOff: () => Promise<void>;
};

/** Within the life of the guard: a later answer is of no use. */
const ASK_MS = 800;
/** After this host could not hold it, so that another one does. */
const STAND_BACK_MS = 10_000;

export const createHolder = ({ name, store, hands, clock, isWilling, untilTurn, onTaken, seeOff }: HolderDeps) => {
  let own: { readonly held: Held & { readonly fence: Fence }; readonly claim: string; isTold: boolean } | null = null;
  /** Until when the address is here without another renewal; null: it is not. Unknown at first: an earlier run may have left it. */
  let hereUntilMs: number | null = 0;
  let isTried = false;
  let active: string | null = null;
  let problem: { readonly why: string; readonly atMs: number } | null = null;

  const drop = async (): Promise<void> => {
    if (hereUntilMs !== null) await hands.drop();
    hereUntilMs = null;
  };
  /** Where the address cannot be taken away, the lease runs out. */
  const letGo = async (): Promise<void> => {
    const before = own;
    own = null;
    await drop();
    await before?.held.release();
  };

  /** Once the address has gone nothing can be said to its clients any more, and they would wait in vain. */
  const handOn = async (): Promise<void> => {
    if (own !== null) await hands.turnAway().then(seeOff);
    await letGo();
  };

  const take = async (signal: AbortSignal): Promise<void> => {
    const found = await store.get(withTimeout(signal, ASK_MS));
    active = found?.name ?? null;
    // Of an earlier run, or a try whose answer was lost. The address is not here.
    if (found?.name === name) await store.end(found, withTimeout(signal, ASK_MS));
    if (problem !== null && clock.monotonic() - problem.atMs < STAND_BACK_MS) return;
    const isFree = (found === null || found.name === name) && isWilling();
    if (isFree) await untilTurn?.(signal);
    // Also while another one has it: that this host could not is to be known before it matters.
    if (isFree || problem !== null || !isTried) await hands.arm();
    problem = null;
    isTried = true;
    if (!isFree) return;
    const claim = randomHex(8);
    const askedAtMs = clock.monotonic();
    const held = await store.take({ name, claim }, GONE_WITHIN_SECONDS, withTimeout(signal, ASK_MS));
    own = held && { held, claim, isTold: false };
    // The lease is younger than the guard, and the write that took the key is as good as a read.
    if (own !== null) await hold(own, askedAtMs);
  };

  const renew = async (mine: NonNullable<typeof own>, signal: AbortSignal): Promise<void> => {
    const { held, claim } = mine;
    await hands.arm();
    const askedAtMs = clock.monotonic();
    const asking = withTimeout(signal, ASK_MS);
    // A leader that was frozen, and is deposed, may still renew a lease; it confirms no read.
    if (!(await held.keep(asking)) || (await store.get(asking))?.claim !== claim) return letGo();
    await hold(mine, askedAtMs);
  };

  const hold = async (mine: NonNullable<typeof own>, askedAtMs: number): Promise<void> => {
    const isNew = hereUntilMs === null;
    // From here on it may be there.
    hereUntilMs ??= askedAtMs;
    if (!(await hands.hold(isNew))) return;
    hereUntilMs = askedAtMs + 1_000 * LIFETIME_SECONDS;
    active = name;
    // Not again when it lapsed in an election.
    if (!mine.isTold) onTaken();
    mine.isTold = true;
  };

  return {
    /** Throws what the cluster answers with; what this host cannot do becomes its problem. */
    turn: async (signal: AbortSignal): Promise<void> => {
      try {
        if (own !== null && !isWilling()) await handOn();
        // The kernel has done so by now; a script has not.
        if (own === null || (hereUntilMs !== null && clock.monotonic() >= hereUntilMs)) await drop();
        await (own === null ? take(signal) : renew(own, signal));
      } catch (error) {
        if (!isAppError(error, 'UNSUPPORTED')) throw error;
        problem = { why: toAppError(error).message, atMs: clock.monotonic() };
        await letGo().catch(() => undefined);
      }
    },
    handOn,
    /** What holds as long as its lease does; null while it has none, as far as it knows. */
    fence: (): Fence | null => own?.held.fence ?? null,
    /** Null while it does not hold the lease, as far as it knows. */
    claim: (): string | null => own?.claim ?? null,
    /** The name of who was active at the last look, and why this replica could not be when it tried last. */
    seen: () => ({ active, problem: problem?.why ?? null }),
  };
};
