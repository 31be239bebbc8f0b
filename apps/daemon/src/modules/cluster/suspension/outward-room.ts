/**
 * Decides whether this cluster acts outside of itself, and opens or closes the gate for it (`kit/outward-gate.ts`). What decides lies in the data, so that
 * all replicas follow it: whoever restores a snapshot elsewhere writes there that it is held (`modules/cluster/suspension/store.ts`). What only a host can know is looked
 * at here: whether these data run on another machine than before. Nothing is open until all that is settled.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { RecordEvent } from '@quorate/core/events/event';
import {
  type Hold,
  lineageOf,
  type OutwardRow,
  OutwardRowSchema,
  recovered,
  takenOver,
} from '@quorate/core/outward/lineage';
import { isOtherMachine, type Machine, MachineSchema } from '@quorate/host/machine';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { createFeed } from '@quorate/kit/feed';
import { randomHex } from '@quorate/kit/ids';
import type { Logger } from '@quorate/kit/logger';
import type { OutwardGate } from '@quorate/kit/outward-gate';
import { z } from 'zod';
import type { Moved, Outward, OutwardStore } from './store';

export type OutwardDeps = {
  readonly store: Omit<OutwardStore, 'marksAt' | 'addMark'>;
  readonly gate: OutwardGate;
  readonly dataDir: string;
  readonly clusterId: string;
  readonly generation: number;
  readonly self: () => { readonly memberId: string; readonly name: string };
  readonly machine: () => Promise<Machine | null>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly recordEvent: RecordEvent;
};

/** How this replica came to the data that it serves now. */
export type Beginning = {
  /** A restore of the whole cluster has just put them in place, and nobody has served them before: they are of this very cluster. */
  readonly isRestoredInPlace: boolean;
  /** They are what a recovery has left. */
  readonly isRecovered: boolean;
};

/** What is known of it now, for people. */
export type OutwardTold = {
  readonly hold: (Omit<Hold, 'why'> & { readonly why: Hold['why'] | 'moved' }) | null;
  readonly contested: OutwardRow['contested'];
};

/** Another cluster of this identity. `isOlder`: it runs for longer. `place`: where it writes. */
type Rival = { readonly place: string; readonly what: string; readonly isOlder: boolean };

/** Beside the data: survives a restore in place, which brings back what was true at another time. */
const NoteSchema = z.object({
  v: z.literal(1),
  clusterId: z.string(),
  row: OutwardRowSchema.nullable(),
  machine: MachineSchema.nullable(),
});
type Note = z.output<typeof NoteSchema>;

export const createOutwardRoom = (deps: OutwardDeps) => {
  const { store, gate, clock, logger, self } = deps;
  const seen = createFeed<Outward | null>(null);
  const file = join(deps.dataDir, 'outward.json');
  let isSettled = false;
  let machine: Machine | null = null;
  let twin: string | null = null;

  const readNote = async (): Promise<Note | null> => {
    const note = NoteSchema.safeParse(parsed(await readFileIfExists(file).catch(() => null))).data;
    return note?.clusterId === deps.clusterId ? note : null;
  };
  const writeNote = async (part: Partial<Pick<Note, 'row' | 'machine'>>): Promise<void> => {
    const { row = null, machine: known = null } = { ...(await readNote()), ...part };
    const text = `${JSON.stringify({ v: 1, clusterId: deps.clusterId, row, machine: known } satisfies Note)}\n`;
    // What cannot be written is looked at anew the next time.
    if (text !== (await readFileIfExists(file).catch(() => null)))
      await writeFileAtomic(file, text).catch(() => undefined);
  };
  const now = (): Outward | null => seen.get();
  const isMoved = (moved: readonly Moved[]): boolean => moved.some(({ memberId }) => memberId === self().memberId);

  const told = (): OutwardTold => {
    const { row, moved = [] } = now() ?? {};
    const own = moved.find(({ memberId }) => memberId === self().memberId);
    const hold =
      row?.hold ??
      (own === undefined
        ? null
        : {
            why: 'moved' as const,
            what: `replica ${own.name} is running on a different host than before`,
            sinceMs: own.atMs,
          });
    return { hold, contested: row?.contested ?? null };
  };

  const heard = async (outward: Outward, signal: AbortSignal): Promise<void> => {
    const before = now() === null ? true : gate.isOpen();
    seen.set(outward);
    const { row, moved } = outward;
    const isOpen = isSettled && row.hold === null && !isMoved(moved);
    gate.set(isOpen);
    if (before !== isOpen)
      logger.warn(
        { reason: told().hold?.what ?? null },
        isOpen
          ? 'jobs, schedules, alerts and uploads are enabled'
          : 'jobs, schedules, alerts and uploads are suspended, because this cluster may be a clone',
      );
    if (!isMoved(moved)) {
      await writeNote({ row, ...(machine === null ? {} : { machine }) });
      // Whoever is where it was says of the others that this is still the same cluster.
      for (const one of moved) await store.vouchFor(one, self().memberId, { signal });
    } else await writeNote({ row });
  };

  const meet = async ({ place, what, isOlder }: Rival, signal: AbortSignal): Promise<void> => {
    const sinceMs = clock.now();
    await store.change(
      (row) =>
        isOlder
          ? { ...row, hold: row.hold ?? { why: 'cloned', what, sinceMs } }
          : { ...row, contested: { place, what, sinceMs } },
      {
        signal,
      },
    );
  };

  return {
    told,
    /** Before etcd runs: where this replica was before, another one answers in its name. */
    foundTwin: (url: string): void => {
      twin = url;
    },
    /** Which line of descent this is. Resolves once that is known. */
    lineage: async (signal: AbortSignal): Promise<Pick<OutwardRow, 'lineage' | 'former' | 'contested'>> => {
      for await (const one of seen.watch(signal)) if (one !== null && isSettled) return one.row;
      throw signal.reason;
    },
    /** Before this replica does anything for the cluster. May be repeated. */
    settle: async ({ isRestoredInPlace, isRecovered }: Beginning, signal: AbortSignal): Promise<void> => {
      const note = await readNote();
      const known = note?.row ?? null;
      if (isRestoredInPlace && known !== null)
        await store.change((row) => (isDeepStrictEqual(row, known) ? undefined : known), { signal });
      if (isRecovered)
        await store.change((row) => recovered(row, { generation: deps.generation, random: randomHex(3) }), { signal });
      machine = await deps.machine();
      const before = note?.machine ?? null;
      if (machine !== null && before !== null && isOtherMachine(before, machine))
        await store.tellMoved({ ...self(), atMs: clock.now() }, { signal });
      if (twin !== null)
        await meet(
          { place: '', what: `another host at ${twin} has the same identity as this replica`, isOlder: true },
          signal,
        );
      isSettled = true;
    },
    /** Follows what the cluster says, until the signal aborts. Throws as a watch does. */
    follow: async (signal: AbortSignal): Promise<void> => {
      for await (const one of store.follow(signal)) await heard(one, signal);
    },
    /** This cluster takes the place of the one that its data are from. Resolves to whether that changed anything. */
    takeOver: async (
      by: string,
      signal: AbortSignal,
    ): Promise<{ readonly wasSuspended: boolean; readonly before: OutwardTold }> => {
      const before = told();
      const said = { by, atMs: clock.now() };
      const wasSuspended = before.hold !== null || before.contested !== null;
      if (!wasSuspended) return { wasSuspended, before };
      await store.change(
        (row) => takenOver(row, { lineage: lineageOf(deps.generation, randomHex(3)), said }),
        { signal },
        true,
      );
      deps.recordEvent({
        type: 'cluster.taken-over',
        subject: self().name,
        detail:
          `Resumed by ${by}. Reason for the suspension: ${before.hold?.what ?? before.contested?.what ?? 'unknown'}`.slice(
            0,
            500,
          ),
      });
      return { wasSuspended, before };
    },
    /**
     * Somebody else writes where the copies of this cluster lie. Who came later is the copy, and is held; who was there before does no more there, and goes
     * on with everything else: a file elsewhere must not stop a cluster.
     */
    meet,
  };
};

export type OutwardRoom = ReturnType<typeof createOutwardRoom>;

const parsed = (text: string | null): unknown => {
  try {
    return text === null ? null : JSON.parse(text);
  } catch {
    return null;
  }
};
