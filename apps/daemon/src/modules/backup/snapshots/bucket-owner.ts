/**
 * Who writes in the place where the copies of a cluster lie. Before anything is written or deleted there the cluster looks whether what it finds is the mark
 * that it left itself, and leaves another one; it knows its marks by its own data. So a clone, which has the same identity and the same data, is noticed by
 * whichever of the two comes second.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import type { ObjectStore } from '@quorate/host/object-store';
import type { Clock } from '@quorate/kit/clock';
import { randomHex } from '@quorate/kit/ids';
import type { OutwardPass } from '@quorate/kit/outward-gate';
import { z } from 'zod';
import type { OutwardStore } from '../../cluster/suspension/store';
import { type BucketPlace, parsed, text } from './bucket';

export const OWNER_FILE = 'owner.json';

const OwnerSchema = z.object({
  v: z.literal(1),
  nonce: z.string(),
  /** Who left it, for people. */
  replica: z.string(),
  /** Since when that replica runs: of two clusters the one that came later is the copy. */
  runsSinceMs: z.number(),
  atMs: z.number(),
});

export type OwnerDeps = {
  readonly objects: Pick<ObjectStore, 'getText' | 'putText'>;
  readonly marks: Pick<OutwardStore, 'marksAt' | 'addMark'>;
  readonly own: BucketPlace;
  readonly replica: string;
  readonly runsSinceMs: number;
  readonly clock: Pick<Clock, 'now'>;
  /** Another cluster of this identity writes there. `isOlder`: it runs for longer. */
  readonly onRival: (
    rival: { readonly place: string; readonly what: string; readonly isOlder: boolean },
    signal: AbortSignal,
  ) => Promise<void>;
};

/** Throws CONFLICT when somebody else writes there: then nothing may be changed in that place. */
export const renewOwnership = async (deps: OwnerDeps, pass: OutwardPass): Promise<void> => {
  const { objects, marks, own, replica, runsSinceMs, clock } = deps;
  const key = own.folder + OWNER_FILE;
  // In this order: what a neighbour of ours writes meanwhile is known by the time that it is asked for.
  const owner = parsed(OwnerSchema, await objects.getText(key, pass));
  const known = await marks.marksAt(own.place, pass);
  const leave = async (): Promise<void> => {
    const nonce = randomHex(8);
    await marks.addMark(own.place, nonce, { signal: pass });
    await objects.putText(
      key,
      text({ v: 1, nonce, replica, runsSinceMs, atMs: clock.now() } satisfies z.output<typeof OwnerSchema>),
      pass,
    );
  };
  // One that cannot be read was cut off half-way: whoever else writes there leaves a whole one.
  if (owner === null || known.length === 0 || known.includes(owner.nonce)) return leave();
  const isOlder = owner.runsSinceMs < runsSinceMs;
  const what = `replica ${owner.replica} of another cluster with the same cluster ID (running since ${formatTime(owner.runsSinceMs)}) is writing backups to ${own.place}`;
  // The other one hears of it in the same way.
  if (!isOlder) await leave();
  await deps.onRival({ place: own.place, what, isOlder }, pass);
  throw new AppError('CONFLICT', { message: what, hint: 'Run "quorate status" to see the failing health checks.' });
};
